/** Lists the problems of a task hub, each once, from the causes of failures, the instances that need attention, and health. */
import type { AttentionGroup, AttentionReason, Cause, FailingName, Finding, Health, Overview } from "../api/types";
import { causeTerm } from "./causes";
import { plural } from "./numbers";

export type Problem = { key: string } & (
  | { kind: "failed"; cause: Cause }
  | { kind: "entity"; failing: FailingName }
  | { kind: "attention"; group: AttentionGroup; error: string | undefined }
  | { kind: "finding"; finding: Finding }
);

/** Kinds of findings, each with the reasons for attention that say the same, if one of them has the same name. */
const REPEATED: Record<string, AttentionReason[]> = {
  "instances-retrying": ["retrying"],
  "activity-failing": ["retrying"],
  "instances-hanging": ["hanging"],
  "events-ignored": ["ignored-event"],
  "cancellations-stuck": ["cancel-ignored", "cancel-deferred", "cancel-overdue"],
  "work-held": ["held"],
  "work-parked": ["parked"],
  "work-delayed": ["refused", "parked"],
  "work-given-back": ["refused", "parked"],
  "work-not-accepted": ["no-worker"],
  "work-without-worker": ["no-worker"],
};

const MINUTE_MS = 60_000;

const isWithin = (minutes: number, { last }: Cause, now: string) =>
  Date.parse(now) - Date.parse(last) <= minutes * MINUTE_MS;

/**
 * Joins two counts of causes, those that occurred in the last day first. Their filters have no period, so that a link or a button
 * also covers the instances that were not counted.
 */
export function wholeCauses(all: Cause[], more: Cause[], now: string): Cause[] {
  const isNew = (one: Cause) => !all.some((it) => causeTerm(it) === causeTerm(one) || it.instanceId === one.instanceId);
  const isOld = (cause: Cause) => Number(!isWithin(24 * 60, cause, now));
  return [...all, ...more.filter(isNew)]
    .map((cause) => ({ ...cause, q: `${causeTerm(cause)} root:true` }))
    .sort((a, b) => isOld(a) - isOld(b) || b.count - a.count);
}

/** Joins the failures of two periods that end about now. Each name keeps its higher count and its later error. */
export function mergeFailing(fresh: FailingName[], longer: FailingName[]): FailingName[] {
  const byName = new Map(longer.map((it) => [`${it.kind} ${it.name}`, it]));
  for (const one of fresh) {
    const key = `${one.kind} ${one.name}`;
    const known = byName.get(key);
    const dropped = Math.max(one.dropped ?? 0, known?.dropped ?? 0);
    byName.set(key, { ...one, count: Math.max(one.count, known?.count ?? 0), ...(dropped > 0 && { dropped }) });
  }
  return [...byName.values()].sort((a, b) => b.count - a.count);
}

/** The data from which problems are derived. */
type Evidence = Pick<Overview, "asOf" | "attention" | "failing" | "health"> & { causes: Cause[] };

/** Returns the activities that have failed without causing a listed problem, because the code retries or handles their errors. */
export function otherFailures({ asOf, causes, attention, failing }: Evidence): FailingName[] {
  // An earlier cause does not explain the activity's later failures.
  const isListed = ({ name, last = asOf }: FailingName) =>
    causes.some((cause) => cause.step === name && isWithin(1, cause, last)) ||
    attention?.groups.some((group) => group.reason === "retrying" && group.name === name);
  return failing.filter((it) => it.kind === "activity" && !isListed(it));
}

/** Number of the largest causes that come first. Work that is stuck now must not be hidden behind the rare ones. */
const CAUSES_FIRST = 2;

export function problemsOf({ asOf, causes, attention, failing, health }: Evidence, hub: string): Problem[] {
  const groups = attention?.groups ?? [];
  const entities = failing.filter(({ kind }) => kind === "entity");
  const isRepeated = ({ kind, whatParts = [] }: Finding) => {
    const names = whatParts.filter((part) => part.kind === "name" && part.text !== hub).map(({ text }) => text);
    const isNamed = (name: string | undefined) => names.length === 0 || names.includes(name ?? "");
    if (kind === "activity-failing" && causes.some((it) => isNamed(it.step) && isWithin(15, it, asOf))) return true;
    return groups.some(({ reason, name }) => REPEATED[kind]?.includes(reason) && isNamed(name));
  };
  const errorOf = ({ reason, name }: AttentionGroup) =>
    reason === "retrying" ? failing.find((it) => it.name === name)?.lastMessage : undefined;
  const failures = causes.map((cause) => ({ kind: "failed", key: causeTerm(cause), cause }) as const);
  return [
    ...failures.slice(0, CAUSES_FIRST),
    ...entities.map((it) => ({ kind: "entity", key: `entity ${it.name}`, failing: it }) as const),
    ...groups.map((group) => ({ kind: "attention", key: group.q, group, error: errorOf(group) }) as const),
    ...health.findings
      .filter((finding) => finding.hub === hub && !isRepeated(finding))
      .map((finding, place) => ({ kind: "finding", key: `${finding.kind} ${place}`, finding }) as const),
    ...failures.slice(CAUSES_FIRST),
  ];
}

/** Returns the findings that are about the cluster, and not about the programs of a task hub, without the notes. */
export function clusterProblems({ findings }: Health): Finding[] {
  return findings.filter(({ hub, severity }) => hub === undefined && severity !== "note");
}

export function clusterInWords(problems: Finding[]): string {
  return problems.length === 0 ? "Cluster healthy" : `Cluster: ${plural(problems.length, "problem")}`;
}
