/** Names, times and order of the steps of a run. Pure functions. */
import type { Attempt, OrchestrationRow, PendingItem, RunStep } from "../api/types";
import { endOfQueueTime, split } from "./attempts";
import { count } from "./numbers";

/** Number of steps with one name from which they are shown as one. */
const GROUP_MIN = 5;

/** A loop is folded if it has at least so many rounds and stages, and at most so many stages in a round. */
const [ROUNDS_MIN, LOOP_STAGES_MIN, ROUND_STAGES_MAX] = [3, 10, 8];

const DISPLAY_NAME_TAG = "durabletask.displayName";

/** Computes a value once for each argument. Responses never change, and a page derives the same from them in each render. */
function once<Argument extends object, Value extends object>(compute: (argument: Argument) => Value) {
  const known = new WeakMap<Argument, Value>();
  return (argument: Argument): Value => {
    let value = known.get(argument);
    if (value === undefined) known.set(argument, (value = compute(argument)));
    return value;
  };
}

export const KINDS: Record<RunStep["kind"], string> = {
  activity: "Activity",
  "sub-orchestration": "Sub-orchestration",
  timer: "Timer",
  event: "Event",
  entity: "Entity call",
  lock: "Lock",
  suspension: "Suspended",
  rewind: "Rewound",
};

/** Returns the name under which an instance is shown, unless it has inherited that from its parent. */
export function displayName({ tags, parent }: Pick<OrchestrationRow, "tags" | "parent">): string | undefined {
  return parent === undefined ? tags?.[DISPLAY_NAME_TAG] || undefined : undefined;
}

type Titled = Pick<RunStep, "kind" | "name" | "displayName"> & { attempts?: Attempt[] | number };

export function titleOf(step: Titled): string {
  const { kind, name, displayName: shown } = step;
  if (kind === "lock") return `Lock ${name}`;
  // All agents have the same operation, so their names say more.
  const agent = name.toLowerCase() === "run" ? /^dafx(?:-v2-|-)?(.+)/.exec(entityOf(step))?.[1] : undefined;
  return shown ?? (agent ? `Agent ${agent}` : name || KINDS[kind]);
}

/** Returns the name of the entity that a step calls, or an empty string. */
function entityOf({ kind, attempts }: Titled): string {
  return (kind === "entity" && Array.isArray(attempts) && attempts[0]?.instanceId?.split("@")[1]) || "";
}

export const lastAttempt = (step: RunStep): Attempt => step.attempts.at(-1)!;
export const isOpen = ({ state }: RunStep) => state === "pending" || state === "backing-off";
export const beginOf = (step: RunStep) => Date.parse(step.attempts[0]!.scheduledAt);

/** Returns when a step has ended; `now` if it has not. */
export function endOf(step: RunStep, now: number): number {
  return isOpen(step) ? now : timesOf(lastAttempt(step), now).to;
}

/** Returns whether a step has this event of the history. */
export function hasEvent(step: RunStep, index: number): boolean {
  return step.attempts.some((attempt) => attempt.index === index || attempt.resultIndex === index);
}

/** Returns the times of an attempt. `live` is the state of its work item, if it has no result yet. */
export function timesOf(attempt: Attempt, now: number, live?: PendingItem) {
  return attempt.endedAt === undefined ? timesUntil(attempt, leasedAt(live, now), now) : timesOfEnded(attempt);
}

const timesOfEnded = once((attempt: Attempt) =>
  timesUntil(attempt, endOfQueueTime(attempt), Date.parse(attempt.endedAt!)),
);

function timesUntil(attempt: Attempt, started: number | undefined, to: number) {
  const from = Date.parse(attempt.scheduledAt);
  const { total, queued, ran } = split(from, started, to);
  return { from, to, total, queued, ran };
}

/** Returns until when a pending item was only queued. That is not known if an earlier worker or leader has had it. */
function leasedAt(live: PendingItem | undefined, now: number): number | undefined {
  if (!live || live.takenOver || live.redelivered) return undefined;
  return live.state === "at-worker" && live.since ? Date.parse(live.since) : now;
}

/** Returns the longest time that a worker had for the step, as far as that is known. */
export function workOf(step: RunStep): number {
  return step.attempts.reduce((most, attempt) => {
    if (attempt.endedAt === undefined) return most;
    const { ran, total } = timesOfEnded(attempt);
    return Math.max(most, ran ?? total);
  }, 0);
}

/** One step, many with one name, or those of a loop, which has the number of its rounds. */
export type Item = [RunStep, ...RunStep[]] & { rounds?: number };

/** Returns a title such as `Resize × 500`. It has the display name if all steps share one. */
export function titleOfGroup(steps: Item): string {
  if (steps.rounds !== undefined) {
    const names = new Set(steps.map((step) => titleOf({ ...step, displayName: undefined })));
    return `Loop × ${count(steps.rounds)}: ${[...names].join(", ")}`;
  }
  const [first] = steps;
  const isShared = steps.every((step) => step.displayName === first.displayName);
  return `${titleOf(isShared ? first : { ...first, displayName: undefined })} × ${count(steps.length)}`;
}

/**
 * Divides the steps into stages. A new stage begins where all earlier steps have ended, so the items of one overlap.
 * Timers hold no stage open, because a timeout may outlast the run.
 */
export const stagesOf = once((steps: RunStep[]): Item[][] => {
  const stages: RunStep[][] = [];
  let openUntil = -1;
  for (const step of steps) {
    if (step.index > openUntil) stages.push([]);
    stages.at(-1)!.push(step);
    const end = isOpen(step) ? Infinity : (lastAttempt(step).resultIndex ?? Infinity);
    if (step.kind !== "timer") openUntil = Math.max(openUntil, end);
  }
  return joinLoops(joinRepeats(stages.map(itemsOf)));
});

const keyOf = (step: RunStep) => `${step.kind} ${entityOf(step)} ${step.name}`;

function itemsOf(steps: RunStep[]): Item[] {
  const byName = new Map<string, RunStep[]>();
  for (const step of steps) {
    const same = byName.get(keyOf(step));
    if (same) same.push(step);
    else byName.set(keyOf(step), [step]);
  }
  const items = [...byName.values()].flatMap((alike) =>
    alike.length < GROUP_MIN ? alike.map((step): Item => [step]) : [alike as Item],
  );
  return items.sort((a, b) => a[0].index - b[0].index);
}

/** Joins the stages in a row that have nothing but steps of one name. */
function joinRepeats(stages: Item[][]): Item[][] {
  const only = (stage: Item[] | undefined) => (stage?.length === 1 ? keyOf(stage[0]![0]) : undefined);
  const joined: Item[][] = [];
  for (let first = 0, end = 1; first < stages.length; first = end++) {
    while (only(stages[first]) !== undefined && only(stages[end]) === only(stages[first])) end++;
    const run = stages.slice(first, end);
    if (run.length >= GROUP_MIN) joined.push([run.flat(2) as Item]);
    else joined.push(...run);
  }
  return joined;
}

/** Joins the rounds of a loop, in which the same stages follow each other. The last round may be incomplete. */
function joinLoops(stages: Item[][]): Item[][] {
  // The number of parallel steps with one name may differ between rounds.
  const shapes = stages.map((stage) => [...new Set(stage.map(([step]) => keyOf(step)))].sort().join("\n"));
  const joined: Item[][] = [];
  for (let first = 0; first < stages.length;) {
    let [end, rounds] = [first + 1, 0];
    for (let length = 1; length <= ROUND_STAGES_MAX; length++) {
      let last = first + length;
      while (last < shapes.length && shapes[last] === shapes[last - length]) last++;
      if (last > end && last - first >= Math.max(LOOP_STAGES_MIN, ROUNDS_MIN * length))
        [end, rounds] = [last, Math.ceil((last - first) / length)];
    }
    if (rounds === 0) joined.push(stages[first]!);
    else {
      const steps = stages.slice(first, end).flat(2);
      joined.push([Object.assign(steps.sort((a, b) => a.index - b.index) as Item, { rounds })]);
    }
    first = end;
  }
  return joined;
}

export interface Tally {
  failed: number;
  open: number;
  completed: number;
  /** Those of the completed that needed more than one attempt. */
  retried: number;
  abandoned: number;
}

export const tally = once((steps: RunStep[]): Tally => {
  const sum = { failed: 0, open: 0, completed: 0, retried: 0, abandoned: 0 };
  for (const step of steps) {
    sum[step.state === "pending" || step.state === "backing-off" ? "open" : step.state] += 1;
    if (step.state === "completed" && step.attempts.length > 1) sum.retried += 1;
  }
  return sum;
});

/** Describes all but the failed steps, such as `499 completed, 10 after retries`. */
export function othersInWords({ open, completed, retried, abandoned }: Tally): string {
  const parts = [
    [open, "running"],
    [completed, "completed"],
    [retried, "after retries"],
    [abandoned, "without a result"],
  ] as const;
  return parts.flatMap(([many, words]) => (many > 0 ? [`${count(many)} ${words}`] : [])).join(", ");
}

/** Returns whether a step is a timer between the other steps of a loop. */
const isPause = (step: RunStep, group: RunStep[]) => step.kind === "timer" && "rounds" in group;

/** Number of the failed and of the running steps that a group shows before all others. */
const NOTABLE_MAX = 10;

/** Returns the steps with which a group opens: the failed, the running, the slowest, and the one with the most attempts. */
export const notable = once((steps: RunStep[]): { steps: RunStep[]; slowest: RunStep | undefined } => {
  const most = (measure: (step: RunStep) => number, least: number) => {
    let found: RunStep | undefined;
    for (const step of steps) {
      const value = step.state === "completed" ? measure(step) : least;
      if (value > least) [found, least] = [step, value];
    }
    return found;
  };
  const first = (state: RunStep["state"]) => steps.filter((step) => step.state === state).slice(0, NOTABLE_MAX);
  const slowest = most((step) => (isPause(step, steps) ? -1 : workOf(step)), -1);
  const chosen = [
    ...first("failed"),
    ...first("backing-off"),
    ...first("pending"),
    slowest,
    most((step) => step.attempts.length, 1),
  ];
  return { steps: [...new Set(chosen)].filter((step) => step !== undefined), slowest };
});

export interface StepFilter {
  text: string;
  onlyTrouble: boolean;
}

export const isNarrowing = ({ text, onlyTrouble }: StepFilter) => onlyTrouble || text.trim() !== "";

/** Returns a test for the steps that a filter admits. The text is searched in names, numbers, ids, workers and the beginnings of inputs. */
export function admits(
  { text, onlyTrouble }: StepFilter,
  readable: (json: string) => string,
): (step: RunStep) => boolean {
  const wanted = text.trim().toLowerCase();
  return (step) => {
    if (onlyTrouble && step.state !== "failed" && !isOpen(step)) return false;
    if (wanted === "") return true;
    if (/^#\d+$/.test(wanted)) return wanted === `#${step.number}`;
    const attempts = step.attempts.flatMap(({ instanceId, worker, failure }) => [instanceId, worker, failure]);
    const texts = [titleOf(step), step.name, step.input && readable(step.input), ...attempts];
    return texts.some((candidate) => candidate?.toLowerCase().includes(wanted));
  };
}

/**
 * Counts the attempts in each of `slices` equal parts of a period, and marks the parts in which one has failed. `ran` has
 * those that were at workers and have ended. `all` also has those without a result, which may still be queued.
 */
export function density(steps: RunStep[], position: (time: number) => number, slices: number, now: number) {
  const zeros = () => Array.from({ length: slices }, () => 0);
  const [ran, all, failed] = [zeros(), zeros(), zeros()];
  const slice = (time: number) => Math.min(slices - 1, Math.max(0, Math.floor(position(time) * slices)));
  const add = (changes: number[], first: number, last: number) => {
    changes[first]! += 1;
    if (last + 1 < slices) changes[last + 1]! -= 1;
  };
  for (const step of steps) {
    if (isPause(step, steps)) continue;
    for (const attempt of step.attempts) {
      const { from, to, queued = 0 } = timesOf(attempt, now);
      const first = slice(from + queued);
      const last = slice(to);
      add(all, first, last);
      if (attempt.endedAt !== undefined) add(ran, first, last);
      if (attempt.failure !== undefined) failed[last] = 1;
    }
  }
  const summed = (changes: number[]) => {
    let sum = 0;
    return changes.map((change) => (sum += change));
  };
  return { ran: summed(ran), all: summed(all), failed };
}
