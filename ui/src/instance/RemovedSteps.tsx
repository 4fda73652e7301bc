/** The steps and events that rewinds have removed from the history, and how the instance had ended before each rewind. */
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { History } from "lucide-react";
import { useEffect, useMemo, useState, useSyncExternalStore } from "react";
import { get, path } from "../api/client";
import { HistoryReader } from "../api/HistoryReader";
import type { Orchestration, PastRewind, PastRewinds } from "../api/types";
import { count, plural } from "../logic/numbers";
import { ErrorNote, Loaded } from "../parts/ErrorNote";
import { FailureChain } from "../parts/FailureChain";
import { PayloadView } from "../parts/PayloadView";
import { Time } from "../parts/Time";
import { EventDetails } from "./EventDetails";
import { HistoryList } from "./HistoryList";

/** A list item that leads to the removed steps from every tab. */
export function RemovedStepsLink({ instance: { hub, instanceId: id, recordedRewinds } }: { instance: Orchestration }) {
  if (!recordedRewinds) return null;
  return (
    <li>
      <History />
      <p>
        <Link to="/hubs/$hub/orchestrations/$id" params={{ hub, id }} search={{ tab: "history" }}>
          View the steps that {plural(recordedRewinds, "rewind")} removed
        </Link>
      </p>
    </li>
  );
}

export function RemovedSteps({ hub, instance }: { hub: string; instance: Orchestration }) {
  const { instanceId: id, createdAt, recordedRewinds } = instance;
  const query = useQuery({
    // The list changes only with another rewind, or when a new instance takes the ID.
    queryKey: [hub, "rewinds", id, createdAt, recordedRewinds],
    queryFn: ({ signal }) => get<PastRewinds>(`${path("hubs", hub, "orchestrations", id)}/rewinds`, {}, signal),
    enabled: recordedRewinds !== undefined,
    staleTime: Infinity,
  });
  if (!recordedRewinds) return null;
  return (
    <section className="removed-steps" aria-label="Removed by rewinds">
      <Loaded query={query}>
        {({ items, dropped }) => (
          <>
            {items.toReversed().map((rewind) => (
              <Rewind key={rewind.executionId} hub={hub} id={id} rewind={rewind} />
            ))}
            {dropped > 0 && (
              <p className="soft">
                {plural(dropped, "earlier rewind was", "earlier rewinds were")} dropped, because an instance keeps at
                most 20 rewinds and 16 MiB of removed events.
              </p>
            )}
          </>
        )}
      </Loaded>
    </section>
  );
}

interface Props {
  hub: string;
  id: string;
  rewind: PastRewind;
}

function Rewind({ hub, id, rewind }: Props) {
  const [isOpen, setOpen] = useState(false);
  const { number, at, status, steps, otherCalls, output, failure, droppedEvents } = rewind;
  const names = steps.map(({ name, calls }) => (calls === 1 ? name : `${name} (${count(calls)} times)`));
  if (otherCalls > 0) names.push(`and ${count(otherCalls)} more`);
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary className="wrap">
        <strong>Rewind {number}</strong> removed {names.length > 0 ? names.join(", ") : "no steps"}
      </summary>
      {isOpen && (
        <div className="stack">
          <p className="soft">
            It was rewound <Time at={at} />. Its status before that was {status}.
            {droppedEvents > 0 &&
              ` ${plural(droppedEvents, "earlier event was", "earlier events were")} dropped, because the rewind removed more than 16 MiB.`}
          </p>
          {output && <PayloadView title="Output before the rewind" payload={output} />}
          {failure && <FailureChain failure={failure} />}
          <Events hub={hub} id={id} rewind={rewind} />
        </div>
      )}
    </details>
  );
}

function Events({ hub, id, rewind: { number } }: Props) {
  const reader = useMemo(() => new HistoryReader(hub, id, number), [hub, id, number]);
  useEffect(() => {
    void reader.readOn();
    return () => reader.stop();
  }, [reader]);
  const { events, error } = useSyncExternalStore(reader.subscribe, reader.snapshot);
  const [selected, select] = useState<number>();
  const event = events.find(({ index }) => index === selected);
  return (
    <div className={event ? "instance" : undefined}>
      <div>
        {error && <ErrorNote error={error} />}
        <HistoryList
          hub={hub}
          id={id}
          rewind={number}
          events={events}
          selected={selected}
          onSelect={(index) => select(index === selected ? undefined : index)}
        />
      </div>
      {event && <EventDetails hub={hub} event={event} events={events} onClose={() => select(undefined)} />}
    </div>
  );
}
