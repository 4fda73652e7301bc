/** Reads the steps of an instance's sub-orchestrations at all depths, so that a search also covers the closed ones. */
import { keepPreviousData, type QueryClient, useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { ApiError } from "../api/client";
import { LATER, steps } from "../api/queries";
import type { Orchestration, RunStep, Steps } from "../api/types";
import { childOf } from "../logic/rows";
import { lastAttempt } from "../logic/steps";

/** Numbers of the sub-orchestrations, and of their steps, that are read before the user has to ask for more. */
const [CHILDREN_MAX, STEPS_MAX] = [200, 200_000];
/** Number of concurrent requests. The browser's other connections stay free for the rest of the page. */
const AT_ONCE = 3;
const ENDED_STALE_MS = 60_000;

export interface Descendants {
  steps: ReadonlyMap<string, Steps> | undefined;
  isLoading: boolean;
  /** Number of the known sub-orchestrations that were not read. */
  unread: number;
  readMore: () => void;
}

export function useDescendants(hub: string, instance: Orchestration, own: Steps | undefined, enabled: boolean) {
  const [pages, setPages] = useState(1);
  const { instanceId, executionId, completedAt } = instance;
  const isWanted = enabled && (own?.items.some(childOf) ?? false);
  const { data, isPending, isPlaceholderData } = useQuery({
    queryKey: [hub, "descendants", instanceId, executionId, completedAt, pages],
    queryFn: ({ client, signal }) => read(client, hub, instanceId, pages, signal),
    enabled: isWanted,
    placeholderData: keepPreviousData,
    structuralSharing: false,
    refetchInterval: completedAt ? false : LATER,
  });
  return {
    steps: isWanted ? data?.found : undefined,
    isLoading: isWanted && (isPending || isPlaceholderData),
    unread: isWanted ? (data?.unread ?? 0) : 0,
    readMore: () => setPages(pages + 1),
  } satisfies Descendants;
}

async function read(client: QueryClient, hub: string, root: string, pages: number, signal: AbortSignal) {
  const [found, known] = [new Map<string, Steps>(), new Set([root])];
  // Failed and running sub-orchestrations are read first, because most searches are for them.
  const [urgent, completed]: [RunStep[], RunStep[]] = [[], []];
  const addChildren = ({ items }: Steps) => {
    for (const step of items) {
      const child = childOf(step);
      if (child === undefined || known.has(child)) continue;
      known.add(child);
      (step.state === "completed" ? completed : urgent).push(step);
    }
  };
  addChildren(await client.fetchQuery(steps(hub, root)));
  let [asked, size, failed] = [0, 0, 0];
  const readChild = async (step: RunStep) => {
    const [id, { endedAt }] = [childOf(step)!, lastAttempt(step)];
    asked += 1;
    try {
      const child = await client.fetchQuery({
        ...steps(hub, id),
        queryKey: [hub, "child-steps", id, endedAt ?? ""],
        // A sub-orchestration that has ended changes only if it is rewound.
        staleTime: endedAt ? ENDED_STALE_MS : 0,
        retry: false,
      });
      found.set(id, child);
      size += child.items.length;
      addChildren(child);
    } catch (error) {
      // A purged sub-orchestration has nothing to search.
      if (!(error instanceof ApiError && error.status === 404)) failed += 1;
    }
  };
  while (urgent.length + completed.length > 0 && asked < pages * CHILDREN_MAX && size < pages * STEPS_MAX) {
    signal.throwIfAborted();
    const batch = (urgent.length > 0 ? urgent : completed).splice(0, Math.min(AT_ONCE, pages * CHILDREN_MAX - asked));
    await Promise.all(batch.map(readChild));
  }
  return { found, unread: urgent.length + completed.length + failed };
}
