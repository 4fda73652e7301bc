/** All events of the history in order. Only visible rows are rendered. */
import { useVirtualizer } from "@tanstack/react-virtual";
import { useEffect, useMemo, useRef, useState } from "react";
import { historyPath } from "../api/HistoryReader";
import type { HistoryEvent } from "../api/types";
import { type Asked, askedFor, describe } from "../logic/describe";
import { count, plural } from "../logic/numbers";
import { attemptOf, inWords } from "../logic/attempts";
import { Check } from "../parts/Field";
import { Time } from "../parts/Time";

const ROW = 27;

interface Props {
  hub: string;
  id: string;
  /** Number of the rewind that has removed the events. Absent for the current history. */
  rewind?: number;
  events: HistoryEvent[];
  selected: number | undefined;
  onSelect: (index: number) => void;
}

export function HistoryList({ hub, id, rewind, events, selected, onSelect }: Props) {
  const [text, setText] = useState("");
  const [failures, setFailures] = useState(false);
  const [newest, setNewest] = useState(false);
  const [turns, setTurns] = useState(false);
  const about = useMemo(() => askedFor(events), [events]);
  const shown = useMemo(() => {
    const wanted = text.trim().toLowerCase();
    const found =
      wanted === "" && !failures
        ? events.filter(({ type }) => turns || !type.startsWith("Orchestrator"))
        : events.filter((event) => matches(event, about.get(event.index), wanted, failures));
    return newest ? found.toReversed() : found;
  }, [events, about, text, failures, newest, turns]);
  const frame = useRef<HTMLDivElement>(null);
  const rows = useVirtualizer({
    count: shown.length,
    getScrollElement: () => frame.current,
    estimateSize: () => ROW,
    overscan: 15,
  });
  // Show the first match after each change of the filter.
  useEffect(() => void frame.current?.scrollTo(0, 0), [text, failures, newest]);
  return (
    <div>
      <div className="line history-tools">
        <input
          type="search"
          data-search
          aria-label="Search history"
          placeholder="Name or content"
          value={text}
          onChange={(event) => setText(event.target.value)}
        />
        <Check label="Failures only" value={failures} onChange={setFailures} />
        <Check label="Turns" value={turns} onChange={setTurns} />
        <Check label="Newest first" value={newest} onChange={setNewest} />
        <span className="grow" />
        <span className="faint">
          {shown.length === events.length
            ? plural(events.length, "event")
            : `${count(shown.length)} of ${count(events.length)}`}
        </span>
        <a href={`/api/v1${historyPath(hub, id, rewind)}/export`} download>
          Download
        </a>
      </div>
      <div
        className="history"
        ref={frame}
        tabIndex={0}
        role="region"
        aria-label={rewind === undefined ? "History" : `Events removed by rewind ${rewind}`}
      >
        <div style={{ height: rows.getTotalSize(), position: "relative" }}>
          {rows.getVirtualItems().map((item) => {
            const event = shown[item.index]!;
            return (
              <Row
                key={event.index}
                event={event}
                about={about.get(event.index)}
                top={item.start}
                selected={event.index === selected}
                onSelect={onSelect}
              />
            );
          })}
        </div>
      </div>
    </div>
  );
}

function Row({
  event,
  about,
  top,
  selected,
  onSelect,
}: {
  event: HistoryEvent;
  about: Asked | undefined;
  top: number;
  selected: boolean;
  onSelect: (index: number) => void;
}) {
  const { title, subject = about?.name, gist, until, tone } = describe(event);
  const attempt =
    about && (event.type === "TaskCompleted" || event.type === "TaskFailed") && attemptOf(about.at, event);
  return (
    <button
      type="button"
      className={`history-row ${tone ?? ""}`}
      style={{ transform: `translateY(${top}px)` }}
      aria-pressed={selected}
      onClick={() => onSelect(event.index)}
    >
      <span className="faint number">{event.index}</span>
      <span className="soft">
        <Time at={event.timestamp} millis />
      </span>
      <span className="clip">{title}</span>
      <span className="clip">
        {subject && <strong>{subject} </strong>}
        <span className="mono soft">
          {gist}
          {until && (
            <>
              for <Time at={until} millis />
            </>
          )}
        </span>
      </span>
      <span className="faint history-took">{attempt && inWords(attempt)}</span>
    </button>
  );
}

function matches(event: HistoryEvent, about: Asked | undefined, wanted: string, failures: boolean): boolean {
  const { title, subject = about?.name ?? "", gist = "", tone } = describe(event);
  if (failures && tone !== "failed") return false;
  return `${title} ${subject} ${gist}`.toLowerCase().includes(wanted);
}
