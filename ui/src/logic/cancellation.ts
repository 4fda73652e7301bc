/** Describes cancellations and their plans. Pure functions. */
import type { CancellationState, OpenCall } from "../api/types";

/** The progress of a cancellation. The status of the instance tells how a finished one has ended. */
export const PROGRESS: Record<CancellationState, string | undefined> = {
  stopping: "waiting for its calls to stop",
  "cleaning-up": "cleaning up",
  deferred: "its cancellation is deferred",
  ignored: "it ignored its cancellation",
  finished: undefined,
};

export type CallGroup = OpenCall & { count: number };

/** Joins equal calls, so that a fan-out does not hide the others. Keeps the order of their first occurrence. */
export function groupCalls(calls: OpenCall[]): CallGroup[] {
  const groups = new Map<string, CallGroup>();
  for (const call of calls) {
    const key = JSON.stringify([call.kind, call.name, call.instanceId, call.outcome]);
    groups.set(key, { ...call, count: (groups.get(key)?.count ?? 0) + 1 });
  }
  return [...groups.values()];
}
