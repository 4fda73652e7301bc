/** Lists the rows of a timeline: steps, groups of them, and the steps of the sub-orchestrations that are open. Pure functions. */
import type { RunStep, Steps } from "../api/types";
import { hasEvent, type Item, lastAttempt, notable, stagesOf } from "./steps";

/** An event of the history of an instance, which selects its step. */
export interface Selection {
  instanceId: string;
  event: number;
}

/** The steps of an instance and of its open sub-orchestrations. */
export interface Tree {
  root: string;
  /** Those that have been read, by instance id. */
  steps: ReadonlyMap<string, Steps>;
  /** The reasons why others cannot be read. */
  errors: ReadonlyMap<string, string>;
  /** Ids of the open sub-orchestrations. */
  open: ReadonlySet<string>;
}

/** How much of a group is shown. */
export type Extent = "closed" | "notable" | "all";

interface Place {
  key: string;
  instanceId: string;
  depth: number;
}

export type Row = Place &
  (
    | { kind: "step"; step: RunStep; isSlowest: boolean }
    | { kind: "group"; steps: Item; extent: Extent }
    | { kind: "rest"; group: string; steps: RunStep[] }
    | { kind: "remark"; text: string }
  );

export interface Choices {
  extents: ReadonlyMap<string, Extent>;
  /** Without it, all steps are shown. */
  admits?: ((step: RunStep) => boolean) | undefined;
  selection?: Selection | undefined;
}

/** Maximum number of the last steps with which a loop opens. */
const ROUND_STEPS_MAX = 8;

export const groupKey = (instanceId: string, [first]: Item) => `group ${first.index} ${instanceId}`;

/** Returns the id of the sub-orchestration that a step has started last. */
export function childOf(step: RunStep): string | undefined {
  return step.kind === "sub-orchestration" ? lastAttempt(step).instanceId : undefined;
}

export function isSelected(selection: Selection | undefined, instanceId: string, step: RunStep): boolean {
  return selection?.instanceId === instanceId && hasEvent(step, selection.event);
}

/** Returns the steps of a group that are selected or open. */
export function wantedOf(tree: Tree, instanceId: string, steps: RunStep[], selection: Selection | undefined) {
  return steps.filter((step) => isSelected(selection, instanceId, step) || tree.open.has(childOf(step) ?? ""));
}

/**
 * Returns the steps with which a group opens, which are the notable and the wanted ones, the others, and all in the order in
 * which they are shown. A loop opens with its last round too, and keeps its order.
 */
export function divided(steps: Item, wanted: RunStep[]): [first: RunStep[], others: RunStep[], all: RunStep[]] {
  const lastRound = steps.rounds ? steps.slice(-Math.min(ROUND_STEPS_MAX, Math.ceil(steps.length / steps.rounds))) : [];
  const first = new Set([...notable(steps).steps, ...wanted, ...lastRound]);
  const others = steps.filter((step) => !first.has(step));
  if (steps.rounds) return [steps.filter((step) => first.has(step)), others, steps];
  return [[...first], others, [...first, ...others]];
}

/** Returns the sub-orchestrations below the root that have an admitted step, at any depth. */
export function childrenWith(steps: Tree["steps"], root: string, admits: (step: RunStep) => boolean): Set<string> {
  const [found, visited] = [new Set<string>(), new Set<string>()];
  const search = (id: string): boolean => {
    // An id can be reused by a descendant.
    if (visited.has(id)) return found.has(id);
    visited.add(id);
    for (const step of steps.get(id)?.items ?? []) {
      const child = childOf(step);
      if ((child !== undefined && search(child)) || admits(step)) found.add(id);
    }
    return found.has(id);
  };
  search(root);
  found.delete(root);
  return found;
}

/** Returns how much of a group is shown at first. It is open if something in it has failed, backs off, or is wanted. */
export function firstExtent(steps: RunStep[], wanted: RunStep[]): Extent {
  return wanted.length > 0 || steps.some(({ state }) => state === "failed" || state === "backing-off")
    ? "notable"
    : "closed";
}

export function rowsOf(tree: Tree, { extents, admits, selection }: Choices): Row[] {
  const ofStep = (step: RunStep, path: string[], depth: number, isSlowest = false): Row[] => {
    const [instanceId, child] = [path.at(-1)!, childOf(step)];
    // An id can be reused by a descendant.
    const below =
      child !== undefined && tree.open.has(child) && !path.includes(child)
        ? ofInstance([...path, child], depth + 1)
        : [];
    if (admits && !admits(step) && below.length === 0) return [];
    return [{ kind: "step", key: `${step.index} ${instanceId}`, instanceId, depth, step, isSlowest }, ...below];
  };
  const ofGroup = (steps: Item, path: string[], depth: number): Row[] => {
    const instanceId = path.at(-1)!;
    const place = { key: groupKey(instanceId, steps), instanceId, depth };
    const wanted = wantedOf(tree, instanceId, steps, selection);
    const extent = admits ? "all" : (extents.get(place.key) ?? firstExtent(steps, wanted));
    const head: Row = { ...place, kind: "group", steps, extent };
    if (extent === "closed") return [head];
    const [first, others, all] = divided(steps, wanted);
    const { slowest } = notable(steps);
    const members = extent === "all" ? all : first;
    const below = members.flatMap((step) => ofStep(step, path, depth + 1, step === slowest));
    if (admits && below.length === 0) return [];
    const rest: Row = {
      ...place,
      kind: "rest",
      key: `rest ${place.key}`,
      depth: depth + 1,
      group: place.key,
      steps: others,
    };
    return [head, ...below, ...(extent === "notable" && others.length > 0 ? [rest] : [])];
  };
  const ofInstance = (path: string[], depth: number): Row[] => {
    const instanceId = path.at(-1)!;
    const steps = tree.steps.get(instanceId)?.items;
    if (!steps?.length) {
      const text = steps ? "No steps" : (tree.errors.get(instanceId) ?? "Loading…");
      return admits || depth === 0 ? [] : [{ kind: "remark", key: `remark ${instanceId}`, instanceId, depth, text }];
    }
    const items = stagesOf(steps).flat();
    return items.flatMap((item) => (item.length === 1 ? ofStep(item[0], path, depth) : ofGroup(item, path, depth)));
  };
  return ofInstance([tree.root], 0);
}
