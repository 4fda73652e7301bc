/** The page for the remaining work of each version, and the workers that accept it. */
import { getRouteApi } from "@tanstack/react-router";
import { useMemo } from "react";
import { SOON } from "../api/queries";
import type { VersionRow, VersionTotal } from "../api/types";
import { count, plural } from "../logic/numbers";
import { type Column, DataTable } from "../parts/DataTable";
import { Loaded } from "../parts/ErrorNote";
import { Figure } from "../parts/Figure";
import { WorkerLink } from "../parts/Links";
import { Lasted } from "../parts/Time";
import { RemainingWork } from "../versions/RemainingWork";
import { useVersions } from "../versions/useVersions";
import { Open, State, Version } from "../versions/Version";

const route = getRouteApi("/hubs/$hub/versions");

export function VersionsPage() {
  const { hub } = route.useParams();
  const { query, rows, totals } = useVersions(hub, SOON);
  const columns = useMemo(() => versionColumns(hub, rows), [hub, rows]);
  return (
    <>
      <header>
        <h1>Versions</h1>
      </header>
      <section>
        <div className="section-head">
          <h2>Remaining work</h2>
          <span className="soft">
            Keep a version’s workers until it has drained: no open instances, and no queued or running activities.
          </span>
        </div>
        <Loaded query={query}>
          {({ summary, unreachableNodes }) => (
            <>
              {!summary.complete && (
                <p className="note warning">The count is incomplete: {summary.incompleteBecause}.</p>
              )}
              {unreachableNodes.length > 0 && (
                <p className="note warning">
                  {plural(unreachableNodes.length, "node")} did not respond, so workers may be missing.
                </p>
              )}
              {totals.length > 0 ? (
                <DataTable
                  label="Versions"
                  narrow={[["version", "workers"], "open", "activities", "state"]}
                  columns={columns}
                  rows={totals}
                  rowKey={(row) => JSON.stringify(row.version ?? null)}
                />
              ) : (
                summary.complete && (
                  <p className="soft">There is no remaining work, and no worker has reported its orchestrations.</p>
                )
              )}
            </>
          )}
        </Loaded>
      </section>
    </>
  );
}

const versionColumns = (hub: string, rows: VersionRow[]): Column<VersionTotal>[] => [
  { id: "version", title: "Version", value: (row) => row.version, cell: (row) => <Version of={row} /> },
  { id: "open", title: "Open", number: true, value: (row) => row.open, cell: (row) => <Open hub={hub} row={row} /> },
  {
    id: "activities",
    title: "Activities",
    number: true,
    value: (row) => row.activities,
    cell: (row) => <Figure value={row.activities} />,
  },
  {
    id: "oldest",
    title: "Oldest open",
    number: true,
    value: (row) => row.oldestCreatedAt,
    cell: (row) => row.oldestCreatedAt && <Lasted from={row.oldestCreatedAt} />,
  },
  { id: "state", title: "State", value: (row) => row.state, cell: (row) => <State state={row.state} /> },
  {
    id: "workers",
    title: "Accepted by",
    wide: true,
    value: (row) => row.workers,
    cell: (row) => (
      <>
        <Takers hub={hub} row={row} />
        <RemainingWork hub={hub} total={row} rows={rows} />
      </>
    ),
  },
];

function Takers({
  hub,
  row: { version, workers, workersOfAnyVersion, workerIds },
}: {
  hub: string;
  row: VersionTotal;
}) {
  if (workers === 0) return "None. Run a worker that accepts this version until it has drained.";
  return (
    <>
      {plural(workers, "worker")}
      {version !== undefined && workersOfAnyVersion > 0 && (
        <span title="These ask for every version, so their code may lack this one.">
          {" "}
          ({count(workersOfAnyVersion)} for any version)
        </span>
      )}
      {workerIds.map((id, place) => (
        <span key={place}>
          {place === 0 ? ": " : ", "}
          <WorkerLink hub={hub} id={id} />
        </span>
      ))}
    </>
  );
}
