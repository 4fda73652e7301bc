/** Reads the steps of an instance and of the sub-orchestrations that are open, and keeps what the user has opened and selected. */
import { useQueries, useQuery, type UseQueryResult } from "@tanstack/react-query";
import { getRouteApi } from "@tanstack/react-router";
import { useCallback, useMemo, useState } from "react";
import { orchestration, pending, SOON, steps } from "../api/queries";
import type { Orchestration, Pending, PendingItem, RunStep, Steps, Why } from "../api/types";
import { childOf, childrenWith, type Extent, type Selection, type Tree } from "../logic/rows";
import { hasEvent, isOpen, lastAttempt } from "../logic/steps";
import { type Descendants, useDescendants } from "./useDescendants";

const route = getRouteApi("/hubs/$hub/orchestrations/$id");

export interface Run {
  hub: string;
  instance: Orchestration;
  tree: Tree;
  /** Tests whether a step matches the search, or leads to a match. Absent if there is no search. */
  admits: ((step: RunStep) => boolean) | undefined;
  descendants: Descendants;
  toggleChild: (id: string) => void;
  extents: ReadonlyMap<string, Extent>;
  setExtent: (group: string, extent: Extent) => void;
  selection: Selection | undefined;
  /** Whether the user or the URL has made the selection, and not the failure. */
  isChosen: boolean;
  /** The selected step, once it has been read. */
  selected: RunStep | undefined;
  select: (selection: Selection | undefined) => void;
  /** Returns the state of the work item of a step's pending attempt. */
  liveOf: (instanceId: string, step: RunStep) => PendingItem | undefined;
  /** Returns whether a failure began in this step, or the instance waits for it in the end. */
  isCause: (instanceId: string, step: RunStep) => boolean;
}

const dataAndErrors = (results: UseQueryResult<Steps>[]) => results.map(({ data, error }) => data ?? error?.message);
const dataOf = (results: UseQueryResult<Pending>[]) => results.map(({ data }) => data);

export function useRun(hub: string, instance: Orchestration, why: Why | undefined, matches: Run["admits"]): Run {
  const root = instance.instanceId;
  const search = route.useSearch();
  const navigate = route.useNavigate();
  // The step in which a failure began is selected until the user chooses another one, or none.
  const [hasChosen, setChosen] = useState(false);
  const failed = hasChosen || search.event !== undefined ? undefined : why?.failedStep;
  const event = failed?.index ?? search.event;
  const within = failed?.instanceId ?? search.in ?? root;
  const selection = useMemo(() => (event === undefined ? undefined : { instanceId: within, event }), [within, event]);
  const [toggled, setToggled] = useState<ReadonlyMap<string, boolean>>(new Map());
  const [extents, setExtents] = useState<ReadonlyMap<string, Extent>>(new Map());

  // The ways to the cause and to the selected step are open, unless the user has closed them.
  const toCause = (why?.chain ?? []).filter(({ kind }) => kind === "orchestration").map((link) => link.instanceId);
  const isKnown = within === root || toCause.includes(within) || toggled.has(within);
  const above =
    useQuery({ ...orchestration(hub, within), enabled: !isKnown, refetchInterval: false }).data?.ancestors ?? [];
  const ancestors = above.map(({ instanceId }) => instanceId);
  const wanted = [root, ...toCause, ...ancestors.slice(ancestors.indexOf(root) + 1), within, ...toggled.keys()];
  const openIds = JSON.stringify([...new Set(wanted)].filter((id) => id === root || toggled.get(id) !== false));
  const ids = useMemo(() => JSON.parse(openIds) as string[], [openIds]);

  const isLive = instance.completedAt === undefined;
  // Live events report only the changes of the root.
  const read = useQueries({
    queries: ids.map((id) => ({
      ...steps(hub, id),
      refetchOnWindowFocus: id !== root,
      refetchInterval: isLive && id !== root ? SOON : (false as const),
    })),
    combine: dataAndErrors,
  });
  const opened = useMemo((): Tree => {
    const entries = ids.map((id, place) => [id, read[place]] as const);
    return {
      root,
      steps: new Map(entries.filter((entry): entry is [string, Steps] => typeof entry[1] === "object")),
      errors: new Map(entries.filter((entry): entry is [string, string] => typeof entry[1] === "string")),
      open: new Set(ids),
    };
  }, [root, ids, read]);
  const descendants = useDescendants(hub, instance, opened.steps.get(root), matches !== undefined);
  // A search opens the sub-orchestrations that have matches, unless the user has closed them.
  const [tree, admits] = useMemo((): [Tree, Run["admits"]] => {
    if (!matches || !descendants.steps) return [opened, matches];
    const all = new Map([...descendants.steps, ...opened.steps]);
    const found = childrenWith(all, root, matches);
    const open = new Set([...opened.open, ...[...found].filter((id) => toggled.get(id) !== false)]);
    const shown = new Map([...all].filter(([id]) => open.has(id)));
    return [{ ...opened, steps: shown, open }, (step) => matches(step) || found.has(childOf(step) ?? "")];
  }, [root, opened, descendants.steps, matches, toggled]);
  const work = useQueries({
    queries: ids.map((id) => pending(hub, id, isLive && (tree.steps.get(id)?.items.some(isOpen) ?? false))),
    combine: dataOf,
  });

  const select = useCallback(
    (chosen: Selection | undefined) => {
      setChosen(true);
      void navigate({
        search: (old) => ({
          ...old,
          event: chosen?.event,
          in: chosen?.instanceId === root ? undefined : chosen?.instanceId,
        }),
        replace: true,
        resetScroll: false,
      });
    },
    [navigate, root],
  );
  const awaited = why?.chain?.at(-1)?.reason ?? why?.reasons[0];
  return {
    hub,
    instance,
    tree,
    admits,
    descendants,
    toggleChild: (id) => setToggled(new Map(toggled).set(id, !tree.open.has(id))),
    extents,
    setExtent: (group, extent) => setExtents(new Map(extents).set(group, extent)),
    selection,
    isChosen: failed === undefined,
    selected: selection && tree.steps.get(within)?.items.find((step) => hasEvent(step, selection.event)),
    select,
    liveOf: (id, step) => {
      if (step.kind !== "activity" || step.state !== "pending") return undefined;
      return work[ids.indexOf(id)]?.items.find(
        ({ kind, taskId }) => kind === "activity" && taskId === lastAttempt(step).taskId,
      );
    },
    isCause: (id, step) => {
      if (why?.failedStep) return why.failedStep.instanceId === id && why.failedStep.index === step.index;
      return (
        isOpen(step) && childOf(step) === undefined && id === (toCause.at(-1) ?? root) && step.name === awaited?.name
      );
    },
  };
}
