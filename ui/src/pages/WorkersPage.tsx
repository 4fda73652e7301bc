/** The page for the backlog of work items and the connected workers. */
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { useMemo } from "react";
import { backlog, workers } from "../api/queries";
import type { BacklogRow, WorkKind, Worker } from "../api/types";
import { compact, plural } from "../logic/numbers";
import { type Column, DataTable } from "../parts/DataTable";
import { Loaded } from "../parts/ErrorNote";
import { Figure } from "../parts/Figure";
import { Time } from "../parts/Time";
import { Slots, Takes } from "../workers/Slots";

const route = getRouteApi("/hubs/$hub/workers");

export function WorkersPage() {
  const { hub } = route.useParams();
  const columns = useMemo(() => backlogColumns(hub), [hub]);
  const ofWorkers = useMemo(() => workerColumns(hub), [hub]);
  return (
    <>
      <header>
        <h1>Workers and backlog</h1>
      </header>
      <section>
        <div className="section-head">
          <h2>Backlog</h2>
          <span className="soft">
            Work items that are queued, held by a limit, a pause or a code mismatch, in progress, or delayed after a
            failed delivery
          </span>
        </div>
        <Loaded query={useQuery(backlog(hub))}>
          {({ items, unreachablePartitions }) => (
            <>
              {unreachablePartitions.length > 0 && (
                <p className="note warning">
                  {plural(unreachablePartitions.length, "partition")} did not respond and are missing here.
                </p>
              )}
              {items.length === 0 ? (
                <p className="soft">No work items.</p>
              ) : (
                <DataTable
                  label="Backlog"
                  narrow={[
                    ["name", "kind"],
                    "queued",
                    items.some((row) => row.heldOnMismatch) ? "heldOnMismatch" : "out",
                    "workers",
                  ]}
                  columns={columns}
                  hidden={(["held", "heldOnMismatch"] as const).filter((field) => !items.some((row) => row[field]))}
                  rows={items}
                  rowKey={(row) => `${row.kind} ${row.name} ${row.version}`}
                  rowClass={(row) => (isStuck(row) || row.heldOnMismatch ? "attention" : undefined)}
                />
              )}
            </>
          )}
        </Loaded>
      </section>
      <section>
        <div className="section-head">
          <h2>Workers</h2>
          <span className="soft">Applications connected to this task hub</span>
        </div>
        <Loaded query={useQuery(workers(hub))}>
          {({ items, unreachableNodes }) => (
            <>
              {unreachableNodes.length > 0 && (
                <p className="note warning">
                  Workers on {plural(unreachableNodes.length, "node")} are missing here, because the nodes did not
                  respond.
                </p>
              )}
              {items.length === 0 ? (
                <p>
                  No worker is connected, so nothing runs. <Link to="/connect">How to connect one</Link>
                </p>
              ) : (
                <DataTable
                  label="Workers"
                  narrow={[["id", "sdk"], "activity", "failures"]}
                  columns={ofWorkers}
                  rows={items}
                  rowKey={(worker) => `${worker.node} ${worker.id}`}
                  hidden={items.some(({ subject }) => subject) ? [] : ["subject"]}
                />
              )}
            </>
          )}
        </Loaded>
      </section>
    </>
  );
}

/** Whether work items are waiting that no connected worker accepts. */
function isStuck(row: BacklogRow): boolean {
  return row.workers === 0 && row.queued + row.parked > 0;
}

const backlogColumns = (hub: string): Column<BacklogRow>[] => [
  { id: "kind", title: "Kind", value: (row) => row.kind, cell: (row) => <span className="soft">{row.kind}</span> },
  {
    id: "name",
    title: "Name",
    value: (row) => row.name,
    cell: (row) => (
      <>
        <strong>{row.name}</strong> <span className="faint">{row.version}</span>
      </>
    ),
  },
  {
    id: "queued",
    title: "Queued",
    number: true,
    value: (row) => row.queued,
    cell: (row) => <Figure value={row.queued} />,
  },
  {
    id: "held",
    title: "Held",
    number: true,
    value: (row) => row.held ?? 0,
    cell: ({ held }) =>
      held ? (
        <Link to="/hubs/$hub/queues" params={{ hub }} title="Held back by a limit or a pause">
          {compact(held)}
        </Link>
      ) : (
        <Figure value={0} />
      ),
  },
  {
    id: "heldOnMismatch",
    title: "Code mismatch",
    number: true,
    value: (row) => row.heldOnMismatch ?? 0,
    cell: ({ heldOnMismatch }) =>
      heldOnMismatch ? (
        <Link
          to="/hubs/$hub/orchestrations"
          params={{ hub }}
          search={{ q: "attention:held" }}
          title="Held because the deployed code cannot run them"
        >
          {compact(heldOnMismatch)}
        </Link>
      ) : (
        <Figure value={0} />
      ),
  },
  { id: "oldest", title: "Oldest", value: (row) => row.oldestSince, cell: (row) => <Time at={row.oldestSince} /> },
  { id: "out", title: "In progress", number: true, value: (row) => row.out, cell: (row) => <Figure value={row.out} /> },
  {
    id: "delayed",
    title: "Delayed",
    number: true,
    value: (row) => row.delayed - row.parked,
    cell: (row) => <Figure value={row.delayed - row.parked} />,
  },
  {
    id: "parked",
    title: "Parked",
    number: true,
    value: (row) => row.parked,
    cell: (row) => <Figure value={row.parked} />,
  },
  {
    id: "workers",
    title: "Matching workers",
    wide: true,
    value: (row) => row.workers,
    cell: (row) =>
      isStuck(row) ? <strong>None. Start a worker that accepts this name and version.</strong> : compact(row.workers),
  },
];

const workerColumns = (hub: string): Column<Worker>[] => [
  {
    id: "id",
    title: "Worker",
    value: (worker) => worker.id,
    cell: (worker) => (
      <Link to="/hubs/$hub/workers/$id" params={{ hub, id: worker.id }} className="row-link" title={worker.id} data-row>
        {worker.id}
      </Link>
    ),
  },
  {
    id: "sdk",
    title: "SDK",
    value: (worker) => worker.sdk,
    cell: ({ sdk }) => <span title={sdk}>{sdk?.replace(/^durabletask-/, "")}</span>,
  },
  {
    id: "subject",
    title: "Authenticated as",
    value: (worker) => worker.subject,
    cell: (worker) => worker.subject ?? <span className="faint">no credential</span>,
  },
  { id: "node", title: "Node", value: (worker) => worker.node, cell: (worker) => worker.nodeName ?? worker.node },
  {
    id: "since",
    title: "Connected",
    value: (worker) => worker.connectedAt,
    cell: (worker) => <Time at={worker.connectedAt} />,
  },
  slots("orchestration", "Orchestrations"),
  slots("activity", "Activities"),
  slots("entity", "Entities"),
  {
    id: "failures",
    title: "Failures",
    number: true,
    value: (worker) => worker.failures ?? 0,
    cell: ({ failures }) =>
      failures && (
        <b className="failed" title="Activities that have failed in the last hour">
          {compact(failures)}
        </b>
      ),
  },
  { id: "takes", title: "Accepts", wide: true, cell: (worker) => <Takes worker={worker} /> },
];

function slots(kind: WorkKind, title: string): Column<Worker> {
  return {
    id: kind,
    title,
    value: (worker) => worker.slots[kind].used,
    cell: (worker) => <Slots worker={worker} kind={kind} />,
  };
}
