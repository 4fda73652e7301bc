/** The page of one worker: what it accepts, what it runs, and its failures. Attempts link to it also after it has disconnected. */
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { useMemo } from "react";
import { worker } from "../api/queries";
import type { FailingName, RunningWork, Worker } from "../api/types";
import { Fact } from "../instance/InstanceFacts";
import { plural } from "../logic/numbers";
import { Crumbs } from "../parts/Crumbs";
import { type Column, DataTable } from "../parts/DataTable";
import { Loaded } from "../parts/ErrorNote";
import { InstanceLink } from "../parts/Links";
import { Lasted, Time } from "../parts/Time";
import { Verdict } from "../verdict/Verdict";
import { filterText, Slots } from "../workers/Slots";

const route = getRouteApi("/hubs/$hub/workers/$id");

const KINDS = [
  ["orchestration", "orchestrations", "Orchestrations"],
  ["activity", "activities", "Activities"],
  ["entity", "entities", "Entities"],
] as const;

export function WorkerPage() {
  const { hub, id } = route.useParams();
  const columns = useMemo(() => runningColumns(hub), [hub]);
  return (
    <div className="fill">
      <header className="top">
        <Crumbs here={id} isHeading copy={{ text: id, what: "worker ID" }}>
          <Link to="/hubs/$hub/workers" params={{ hub }} activeOptions={{ exact: true }}>
            Workers
          </Link>
        </Crumbs>
      </header>
      <div className="sheet stack">
        <Loaded query={useQuery(worker(hub, id))}>
          {({ streams, running, failures }) => (
            <>
              {failures && <Failures hub={hub} failures={failures} />}
              {streams.length === 0 && <p className="note">No worker with this ID or address is connected now.</p>}
              {streams.map((stream, place) => (
                <Stream key={place} stream={stream} />
              ))}
              {streams.length > 0 && <h2>Running now</h2>}
              {running === undefined ? (
                <p className="soft">Work items are unavailable: a partition has not responded.</p>
              ) : running.length === 0 ? (
                streams.length > 0 && <p className="soft">This worker is idle.</p>
              ) : (
                <DataTable
                  label="Running now"
                  narrow={[["name", "instance"], "since"]}
                  columns={columns}
                  rows={running.map((item, place) => ({ ...item, place }))}
                  rowKey={(item) => String(item.place)}
                />
              )}
            </>
          )}
        </Loaded>
      </div>
    </div>
  );
}

function Failures({
  hub,
  failures: { count, last, lastInstance, lastMessage },
}: {
  hub: string;
  failures: FailingName;
}) {
  return (
    <Verdict
      label="Failures"
      tone="failed"
      heading={`${plural(count, "attempt has", "attempts have")} failed here in the last hour`}
      evidence={<code>{lastMessage}</code>}
      effect={
        <>
          The last one <Time at={last} />
          {lastInstance && (
            <>
              , in <InstanceLink hub={hub} id={lastInstance} />
            </>
          )}
        </>
      }
    />
  );
}

function Stream({ stream }: { stream: Worker }) {
  return (
    <>
      <div className="worker-slots">
        {KINDS.map(([kind, list, title]) => (
          <section key={kind} className="card" aria-label={title}>
            <header>
              <h2 className="grow">{title}</h2>
              <Slots {...stream.slots[kind]} />
            </header>
            {stream.slots[kind].total > 0 && (
              <p className="soft wrap">
                {stream.filters
                  ? stream.filters[list].map(filterText).join(", ") || "Accepts none"
                  : "Accepts all names"}
              </p>
            )}
          </section>
        ))}
      </div>
      <dl className="facts">
        <Fact name="SDK">
          <span className="wrap">{stream.sdk ?? "unknown"}</span>
        </Fact>
        <Fact name="Connected">
          <Time at={stream.connectedAt} />, from <span className="mono wrap">{stream.address}</span> to node{" "}
          {stream.nodeName ?? stream.node}
          {stream.subject !== undefined && <span className="wrap">, as {stream.subject}</span>}
          {stream.draining && <span className="suspended">; it is shutting down</span>}
        </Fact>
      </dl>
    </>
  );
}

const runningColumns = (hub: string): Column<RunningWork & { place: number }>[] => [
  { id: "name", title: "Name", value: (item) => item.name, cell: (item) => <strong>{item.name}</strong> },
  { id: "instance", title: "Instance", wide: true, cell: (item) => <InstanceLink hub={hub} id={item.instanceId} /> },
  {
    id: "since",
    title: "For",
    number: true,
    value: (item) => item.since,
    cell: (item) => <Lasted from={item.since} />,
  },
];
