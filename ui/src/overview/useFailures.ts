/** Loads the failures that the overview lists as problems. They do not depend on the period of its charts. */
import { useQuery } from "@tanstack/react-query";
import { every, overview, unrepaired } from "../api/queries";
import type { Overview } from "../api/types";
import { mergeFailing, wholeCauses } from "../logic/problems";
import { useRight } from "../parts/useObstacle";

/** The server reports at most this many causes: the most frequent ones. */
const CAUSES_MAX = 50;
/** Nodes remember the failures of activities and entities for this many minutes. */
const REMEMBERED_MINUTES = 360;

export function useFailures(hub: string, data: Overview) {
  const mayRead = useRight({ right: "read", hub, or: "observe" });
  const all = useQuery({ ...unrepaired(hub, "1970-01-01T00:00:00Z"), enabled: mayRead });
  // Old and frequent causes must not push out those of the last day.
  const isCrowded = (all.data?.causes.length ?? 0) >= CAUSES_MAX;
  const lastDay = useQuery({ ...unrepaired(hub, "-24h"), enabled: isCrowded });
  const remembered = useQuery({ ...overview(hub, "-6h", () => REMEMBERED_MINUTES), refetchInterval: every(60_000) });
  return {
    causes: wholeCauses(all.data?.causes ?? [], (isCrowded && lastDay.data?.causes) || [], data.asOf),
    failing: mergeFailing(data.failing, remembered.data?.failing ?? []),
    counted: all.data,
    isLoading: all.isLoading,
    isUnreadable: all.isError,
  };
}
