/** The events of a history, and the details of the selected one. The history is loaded only while this tab is open. */
import { useEffect, useMemo, useSyncExternalStore } from "react";
import { HistoryReader } from "../api/HistoryReader";
import { count } from "../logic/numbers";
import { ErrorNote } from "../parts/ErrorNote";
import type { Run } from "../run/useRun";
import { EventDetails } from "./EventDetails";
import { HistoryList } from "./HistoryList";
import { RemovedSteps } from "./RemovedSteps";

/** A new `revision` of the instance loads the new events. */
export function HistoryTab({ run: { hub, instance, selection, select }, revision }: { run: Run; revision: string }) {
  const id = instance.instanceId;
  const reader = useMemo(() => new HistoryReader(hub, id), [hub, id]);
  useEffect(() => () => reader.stop(), [reader]);
  useEffect(() => void reader.readOn(), [reader, revision]);
  const { events, total, reading, error } = useSyncExternalStore(reader.subscribe, reader.snapshot);
  const selected = selection?.instanceId === id ? selection.event : undefined;
  const event = selected === undefined ? undefined : events[selected - (events[0]?.index ?? 0)];
  return (
    <div className={event ? "instance" : undefined}>
      <div>
        <RemovedSteps hub={hub} instance={instance} />
        {error && <ErrorNote error={error} />}
        {reading && total > events.length && (
          <p className="faint small" role="status">
            {count(events.length)} of {count(total)} events loaded
          </p>
        )}
        <HistoryList
          hub={hub}
          id={id}
          events={events}
          selected={selected}
          onSelect={(index) => select(index === selected ? undefined : { instanceId: id, event: index })}
        />
      </div>
      {event && <EventDetails hub={hub} event={event} events={events} onClose={() => select(undefined)} />}
    </div>
  );
}
