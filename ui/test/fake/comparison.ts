/** Compares two runs step by step: the n-th activity, timer or call with a name belongs to the n-th one of the other run. */
import type { ComparedStep, Comparison, Difference, HistoryEvent, Step } from "../../src/api/types";
import { type Bar, past } from "../../src/logic/bars";
import { errorsOf } from "./filter";
import type { Instance } from "./instances";
import { iso } from "./shop";

const KINDS: Partial<Record<Bar["kind"], ComparedStep["kind"]>> = {
  activity: "activity",
  child: "sub-orchestration",
  timer: "timer",
  event: "event",
  entity: "entity",
};

/** Durations differ if one is this many times as long as the other. */
const SLOWER = 10;

export function compare(left: Instance, right: Instance): Comparison {
  const steps: ComparedStep[] = [];
  const open = new Map<string, ComparedStep[]>();
  for (const bar of barsOf(left)) {
    const step = { kind: KINDS[bar.kind]!, name: bar.name, left: stepOf(bar, left) };
    steps.push(step);
    open.set(`${bar.kind} ${bar.name}`, [...(open.get(`${bar.kind} ${bar.name}`) ?? []), step]);
  }
  for (const bar of barsOf(right)) {
    const step = open.get(`${bar.kind} ${bar.name}`)?.shift();
    if (step) step.right = stepOf(bar, right);
    else steps.push({ kind: KINDS[bar.kind]!, name: bar.name, right: stepOf(bar, right) });
  }
  for (const step of steps) {
    const difference = differenceOf(step, left.events, right.events);
    if (difference) step.difference = difference;
  }
  const first = steps.findIndex(({ difference }) => difference && difference !== "input" && difference !== "result");
  return { asOf: iso(), left: left.row, right: right.row, steps, ...(first >= 0 && { firstDifference: first }) };
}

const barsOf = ({ events }: Instance) => past(events).all.filter(({ kind }) => KINDS[kind]);

function stepOf({ index, start, handed, end, answer, state, instanceId }: Bar, { events }: Instance): Step {
  const failure = answer && "failure" in answer ? errorsOf(answer.failure).at(-1) : undefined;
  return {
    taskId: events[index]!.eventId,
    index,
    scheduledAt: iso(start),
    ...(handed !== undefined && { startedAt: iso(handed) }),
    ...(end !== undefined && { endedAt: iso(end) }),
    outcome: state === "done" ? "completed" : state === "failed" ? "failed" : "pending",
    ...(failure && { failure }),
    ...(instanceId && { instanceId }),
  };
}

function differenceOf({ left, right }: ComparedStep, a: HistoryEvent[], b: HistoryEvent[]): Difference | undefined {
  if (!left || !right) return left ? "only-left" : "only-right";
  if (left.outcome !== right.outcome) return "outcome";
  const input = (event: HistoryEvent | undefined) => (event && "input" in event ? event.input?.text : undefined);
  if (input(a[left.index]) !== input(b[right.index])) return "input";
  const length = ({ scheduledAt = "", endedAt = scheduledAt }: Step) =>
    Date.parse(endedAt) - Date.parse(scheduledAt) + 100;
  const [short, long] = [length(left), length(right)].sort((one, other) => one - other) as [number, number];
  return long > SLOWER * short ? "duration" : undefined;
}
