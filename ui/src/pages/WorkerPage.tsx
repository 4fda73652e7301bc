/** The page of one worker: what it accepts, what it runs or hangs in, and its failures. Attempts link to it also after it has disconnected. */
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { useMemo } from "react";
import { worker } from "../api/queries";
import type { FailingName, OccupiedSlot, RunningWork, Worker } from "../api/types";
import { Fact } from "../instance/InstanceFacts";
import { plural } from "../logic/numbers";
import { Crumbs } from "../parts/Crumbs";
import { type Column, DataTable } from "../parts/DataTable";
import { Loaded } from "../parts/ErrorNote";
import { InstanceLink } from "../parts/Links";
import { Lasted, Time } from "../parts/Time";
import { Verdict } from "../verdict/Verdict";
import { Release } from "../workers/Release";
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
          {({ streams, running, failures, occupied }) => (
            <>
              {failures && <Failures hub={hub} failures={failures} />}
              {streams.length === 0 && <p className="note">No worker with this ID or address is connected now.</p>}
              {streams.map((stream, place) => (
                <Stream key={place} hub={hub} stream={stream} />
              ))}
              {occupied && <Occupied hub={hub} slots={occupied} />}
              {streams.length > 0 && <h2>Running now</h2>}
              {running === undefined ? (
                <p className="soft">Work items are unavailable: a partition has not responded.</p>
              ) : running.length === 0 ? (
                streams.length > 0 && <p className="soft">{occupied ? "Nothing else." : "This worker is idle."}</p>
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

function Occupied({ hub, slots }: { hub: string; slots: OccupiedSlot[] }) {
  const columns = useMemo(() => slotColumns<OccupiedSlot & { place: number }>(hub), [hub]);
  return (
    <>
      <h2>Oldest occupied slots</h2>
      <p className="soft">
        The server no longer waits for these activities, but they have not returned. Restart the worker to free their
        slots. An activity that sends heartbeats finds out when to stop.
      </p>
      <DataTable
        label="Occupied slots"
        narrow={["instance", "since"]}
        columns={columns}
        rows={slots.map((slot, place) => ({ ...slot, place }))}
        rowKey={(slot) => String(slot.place)}
      />
    </>
  );
}

function Stream({ hub, stream }: { hub: string; stream: Worker }) {
  return (
    <>
      <div className="worker-slots">
        {KINDS.map(([kind, list, title]) => (
          <section key={kind} className="card" aria-label={title}>
            <header>
              <h2 className="grow">{title}</h2>
              <Slots worker={stream} kind={kind} />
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
          {stream.draining && !stream.released && <span className="suspended">; it is shutting down</span>}
        </Fact>
      </dl>
      {stream.released ? (
        <p className="note warning">
          This worker was released. It gets no new work until all its activities have returned, or it is restarted.
        </p>
      ) : (
        <Release hub={hub} worker={stream} />
      )}
    </>
  );
}

const slotColumns = <Item extends OccupiedSlot>(hub: string): Column<Item>[] => [
  { id: "instance", title: "Instance", wide: true, cell: (item) => <InstanceLink hub={hub} id={item.instanceId} /> },
  {
    id: "since",
    title: "For",
    number: true,
    value: (item) => item.since,
    cell: (item) => <Lasted from={item.since} />,
  },
];

const runningColumns = (hub: string): Column<RunningWork & { place: number }>[] => [
  { id: "name", title: "Name", value: (item) => item.name, cell: (item) => <strong>{item.name}</strong> },
  ...slotColumns<RunningWork & { place: number }>(hub),
];
