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
  "work-held": ["held"],
  "work-parked": ["parked"],
  "work-delayed": ["refused", "parked"],
  "work-given-back": ["refused", "parked"],
  "work-not-accepted": ["no-worker"],
  "work-without-worker": ["no-worker"],
};

/** Number of the largest causes that come first. Work that is stuck now must not be hidden behind the rare ones. */
const CAUSES_FIRST = 2;

export function problemsOf({ causes = [], attention, failing, health }: Overview, hub: string): Problem[] {
  const groups = attention?.groups ?? [];
  const entities = failing.filter(({ kind }) => kind === "entity");
  const isRepeated = ({ kind, whatParts = [] }: Finding) => {
    const names = whatParts.filter((part) => part.kind === "name" && part.text !== hub).map(({ text }) => text);
    const isNamed = (name: string | undefined) => names.length === 0 || names.includes(name ?? "");
    if (kind === "signals-dropped") return entities.some(({ dropped }) => dropped !== undefined);
    if (kind === "activity-failing" && causes.some(({ step }) => isNamed(step))) return true;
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
