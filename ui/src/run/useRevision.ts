/** Keeps the page of an instance up to date, and reads what comes from its history only after a change. */
import { useQueryClient } from "@tanstack/react-query";
import { useEffect, useRef } from "react";
import { useLive } from "../api/live";
import { orchestration } from "../api/queries";
import type { Orchestration } from "../api/types";

/** Returns a text that changes with the instance, whether a live event or a poll has brought the change. */
export function useRevision(hub: string, instance: Orchestration): string {
  const { instanceId, executionId, status, updatedAt, historyEvents, cancellation } = instance;
  const client = useQueryClient();
  // Thousands of steps can take longer to arrive than the next change, so a running request is completed first.
  const readAgain = async (queryKey: readonly unknown[]) => {
    const read = () => client.invalidateQueries({ queryKey }, { cancelRefetch: false });
    if (client.isFetching({ queryKey }) > 0) await read();
    await read();
  };
  // Each connection begins with an event, so an event does not prove a change.
  useLive({ hub, instance: instanceId }, () => void readAgain(orchestration(hub, instanceId).queryKey));

  const revision = `${executionId} ${status} ${updatedAt} ${historyEvents} ${cancellation?.state}`;
  const shown = useRef(revision);
  useEffect(() => {
    if (shown.current === revision) return;
    shown.current = revision;
    for (const part of ["steps", "why", "pending"]) void readAgain([hub, part]);
  });
  return revision;
}
