/** Reads the versions of a task hub. */
import { useQuery } from "@tanstack/react-query";
import { useMemo } from "react";
import { every, versions } from "../api/queries";
import type { VersionRow, VersionTotal } from "../api/types";
import { trouble } from "../parts/ErrorNote";

const ORDER: VersionRow["state"][] = ["no-worker", "active", "unknown", "drained"];

/** Returns a sorted copy, with work that has no worker first. Outdated rows never count as drained. */
function shown<Row extends VersionRow | VersionTotal>(rows: Row[] | undefined, isOutdated: boolean): Row[] {
  return (rows ?? [])
    .map((row): Row => (isOutdated && row.state === "drained" ? { ...row, state: "unknown" } : row))
    .sort((a, b) => ORDER.indexOf(a.state) - ORDER.indexOf(b.state));
}

/** Returns the query, the `totals` of each version, and the `rows` of each orchestration name and version. */
export function useVersions(hub: string, interval: number) {
  const query = useQuery({ ...versions(hub), refetchInterval: every(interval) });
  const { data } = query;
  const isOutdated = trouble(query) !== null;
  const rows = useMemo(() => shown(data?.items, isOutdated), [data, isOutdated]);
  const totals = useMemo(() => shown(data?.summary.versions, isOutdated), [data, isOutdated]);
  return { query, rows, totals };
}
