/** A row of the timeline: name, bar, queue time and time at the worker. The pale part of the bar is the time in the queue. */
import { memo } from "react";
import { split } from "../logic/attempts";
import type { Bar } from "../logic/bars";
import type { Scale } from "../logic/scale";
import { duration, oneUnit } from "../logic/time";
import type { View } from "./view";

interface Props {
  bar: Bar;
  top: number;
  line: Scale;
  view: View;
  now: number;
  selected: boolean;
  onSelect: (index: number) => void;
}

export const TimelineRow = memo(function TimelineRow({ bar, top, line, view, now, selected, onSelect }: Props) {
  const end = bar.end ?? now;
  const { queued, ran, sum, isUnknown } = timesOf(bar, now);
  const said = [
    queued && `queue time ${queued}`,
    ran && `${ran} at the worker`,
    sum && sum.join("") + (bar.heldSince === undefined ? "" : " at the worker"),
  ];
  return (
    <button
      type="button"
      className={`tl-row ${bar.kind} ${bar.state}${isUnknown ? " unknown" : ""}`}
      style={{ transform: `translateY(${top}px)` }}
      aria-pressed={selected}
      aria-label={[bar.name, bar.attempt > 1 && `attempt ${bar.attempt}`, STATES[bar.state], ...said]
        .filter(Boolean)
        .join(", ")}
      onClick={() => onSelect(bar.index)}
    >
      <span className="tl-name">
        <span className="clip" title={bar.name}>
          {bar.name}
        </span>
        {bar.attempt > 1 && (
          <span className="tl-try" title={`attempt ${bar.attempt}`}>
            <span>attempt </span>
            {bar.attempt}
          </span>
        )}
      </span>
      <span className="tl-plot">
        {bar.start === bar.end ? (
          <i className="tl-moment" style={{ left: `${view.place(line.toPart(end)) * 100}%` }} />
        ) : (
          <Piece bar={bar} line={line} view={view} end={end} />
        )}
      </span>
      {sum ? (
        <span className="tl-took tl-sum" title={sum.join("")}>
          <span>{sum[0]}</span>
          {sum[1]}
          <span>{sum[2]}</span>
        </span>
      ) : (
        <>
          <span className="tl-took tl-wait">{queued}</span>
          <span className="tl-took">{ran}</span>
        </>
      )}
    </button>
  );
});

const STATES = { open: "not finished", done: "finished", failed: "failed", left: "unfinished" };

function Piece({ bar, line, view, end }: { bar: Bar; line: Scale; view: View; end: number }) {
  const [from, to] = [view.place(line.toPart(bar.start)), view.place(line.toPart(end))];
  if (to < 0 || from > 1) return null;
  // Clip the bar to the view, because a long bar could become millions of pixels wide.
  const [left, right] = [Math.max(-0.01, from), Math.min(1.01, to)];
  const handed = queuedUntil(bar);
  const part =
    handed === undefined
      ? undefined
      : (Math.min(right, Math.max(left, view.place(line.toPart(handed)))) - left) / Math.max(1e-9, right - left);
  return (
    <i className="tl-bar" style={{ left: `${left * 100}%`, width: `${(right - left) * 100}%` }}>
      {part !== undefined && <i className="tl-queued" style={{ width: `${part * 100}%` }} />}
    </i>
  );
}

/** Whether a worker runs it, so that it has a time in the queue. */
export function isWork({ kind }: Bar): boolean {
  return kind === "activity" || kind === "turn";
}

/** Returns the end of the time in the queue; `Infinity` if the work is still queued. */
export function queuedUntil(bar: Bar): number | undefined {
  if (bar.handed !== undefined) return bar.handed;
  const isFirstWait = bar.live && !bar.live.redelivered && bar.heldSince === undefined;
  return bar.state === "open" && isWork(bar) && isFirstWait ? Infinity : undefined;
}

interface Times {
  queued?: string;
  ran?: string;
  /** The whole time with words before and after it, for what has no queue time and time at the worker. */
  sum?: [before: string, time: string, after: string];
  /** Whether it is not known when a worker received the work. */
  isUnknown?: true;
}

function timesOf(bar: Bar, now: number): Times {
  if (bar.start === bar.end) return {};
  if (bar.kind === "timer" && bar.end === undefined && bar.until !== undefined && bar.until > now)
    return { sum: ["fires ", `in ${oneUnit(bar.until - now)}`, ""] };
  if (bar.heldSince !== undefined) return { sum: ["at least ", duration(now - bar.heldSince), ""], isUnknown: true };
  const until = queuedUntil(bar);
  const { total, queued, ran } = split(bar.start, until, bar.end ?? now);
  if (queued !== undefined) return { queued: duration(queued), ...(until !== Infinity && { ran: duration(ran!) }) };
  if (isWork(bar)) return { sum: ["", duration(total), " in all"], isUnknown: true };
  const verb = bar.kind === "child" || bar.kind === "entity" ? (bar.end ? "took " : "for ") : "waited ";
  return { sum: [verb, duration(total), ""] };
}
