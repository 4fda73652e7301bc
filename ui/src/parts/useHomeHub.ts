import { useQuery } from "@tanstack/react-query";
import { hubs, session } from "../api/queries";
import { usePreference } from "../logic/preferences";
import { homeHub } from "../logic/rights";

/** Returns the task hub that was shown last, or else one that the caller may read. At the first visit, it is one in use. */
export function useHomeHub(): string {
  const all = useQuery(hubs).data?.items ?? [];
  const used = all.filter(({ counts, workers }) => counts?.total || workers).map(({ name }) => name);
  const last = usePreference("hub") || (used.includes("default") ? undefined : used[0]) || "default";
  const caller = useQuery(session).data;
  const existing = all.map(({ name }) => name);
  return caller ? homeHub(caller, last, existing) : last;
}
