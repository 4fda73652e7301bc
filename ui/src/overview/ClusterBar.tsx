/** One line on the cluster: its problems, nodes, partitions and backup, for those who may see them. */
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { CloudUpload, Grid2x2, Server } from "lucide-react";
import { backup, cluster, every, LATER } from "../api/queries";
import type { BackupStatus, Cluster, Health } from "../api/types";
import { count, plural } from "../logic/numbers";
import { clusterInWords, clusterProblems } from "../logic/problems";
import { Sign } from "../parts/Status";
import { Time } from "../parts/Time";
import { useRight } from "../parts/useObstacle";

export function ClusterBar({ health }: { health: Health }) {
  const options = { enabled: useRight({ right: "observe" }), refetchInterval: every(LATER) };
  const saved = useQuery({ ...backup, ...options }).data;
  const layout = useQuery({ ...cluster, ...options }).data;
  if (!options.enabled) return null;
  const serious = clusterProblems(health);
  const nodes = layout?.nodes.filter(({ state }) => state !== "gone") ?? [];
  return (
    <section className="cluster-bar" aria-label="Cluster">
      {serious.length > 0 && (
        <span className="row">
          <Sign tone={serious[0]!.severity === "critical" ? "failed" : "warn"} />
          <b>{clusterInWords(serious)}</b>
        </span>
      )}
      {layout && (
        <>
          <span className="row">
            <Server />
            {count(nodes.filter(({ up }) => up).length)} of {plural(nodes.length, "node")} up
          </span>
          <span className="row">
            <Grid2x2 />
            {partitionsText(layout)}
          </span>
        </>
      )}
      {saved && (
        <span className="row">
          <CloudUpload />
          <BackupText status={saved} />
        </span>
      )}
      <span className="grow" />
      <Link to="/cluster">Open cluster</Link>
    </section>
  );
}

function partitionsText({ partitions }: Cluster): string {
  const leaderless = partitions.filter(({ leader }) => leader === undefined).length;
  const splitting = partitions.filter(({ splittingInto }) => splittingInto !== undefined).length;
  const parts = [
    plural(partitions.length, "partition"),
    leaderless > 0 ? `${count(leaderless)} without a leader` : "all with a leader",
  ];
  return [...parts, ...(splitting > 0 ? [`${count(splitting)} being split`] : [])].join(", ");
}

function BackupText({ status: { url, safeUntil, error } }: { status: BackupStatus }) {
  if (url === undefined) return "No continuous backup";
  return (
    <span className={error ? "failed" : undefined}>
      {safeUntil ? (
        <>
          Backed up until <Time at={safeUntil} />
        </>
      ) : (
        "No restorable time yet"
      )}
      {error && ", and requests to the bucket fail"}
    </span>
  );
}
