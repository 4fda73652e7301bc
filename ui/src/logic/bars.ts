/**
 * Converts a history to the bars of a timeline. Each bar shows when work was scheduled, when a worker got it, and when
 * it ended. A retry is a bar of its own. Pure functions.
 */
import type { HistoryEvent, Pending, PendingItem } from "../api/types";
import { endOfQueueTime } from "./attempts";

export type BarKind = "activity" | "timer" | "child" | "entity" | "lock" | "event" | "turn";
export type BarState = "open" | "done" | "failed" | "left";

export interface Bar {
  /** Index of the history event that scheduled the work; -1 for a turn that is not in the history yet. */
  index: number;
  kind: BarKind;
  name: string;
  state: BarState;
  start: number;
  /** Time at which a worker got the work item, if known. Before that, it was queued. */
  handed?: number;
  /** Latest time at which the worker can have got the work item, if a new leader does not know `handed`. */
  heldSince?: number;
  /** End of the work; absent while it is pending. */
  end?: number;
  /** Time at which a pending timer fires. */
  until?: number;
  /** Number of the attempt at the same work, from 1. */
  attempt: number;
  instanceId?: string;
  answer?: HistoryEvent;
  live?: PendingItem;
}

/** Bars from the history alone, which may be long. `withPending` adds the data that changes more often. */
export interface Past {
  all: Bar[];
  /** Positions of pending bars in `all`, by kind and the id to which the result will refer. */
  open: Map<string, number>;
}

export function bars(events: HistoryEvent[], pending?: Pending): Bar[] {
  return withPending(past(events), pending);
}

export function past(events: HistoryEvent[]): Past {
  const all: Bar[] = [];
  /** Pending bars. The Python SDK reuses the id for a retry, so a newer bar replaces an older one. */
  const open = new Map<string, number>();
  /** Number of attempts of failed work, by kind, name and input, to recognize retries. */
  const failures = new Map<string, number>();

  const begin = (key: string, event: HistoryEvent, kind: BarKind, name: string, more: Partial<Bar> = {}) => {
    const bar: Bar = {
      index: event.index,
      kind,
      name,
      state: "open",
      start: Date.parse(event.timestamp),
      attempt: 1,
      ...more,
    };
    open.set(key, all.push(bar) - 1);
  };
  const finish = (key: string, event: HistoryEvent, failed = false, handed?: number) => {
    const bar = all[open.get(key) ?? -1];
    if (!bar) return undefined;
    open.delete(key);
    bar.end = Date.parse(event.timestamp);
    bar.state = failed ? "failed" : "done";
    bar.answer = event;
    if (handed !== undefined) bar.handed = handed;
    return bar;
  };
  const retriable = (
    key: string,
    event: HistoryEvent,
    kind: BarKind,
    name: string,
    input: string | undefined,
    more?: Partial<Bar>,
  ) => {
    if (failures.size === 0) return begin(key, event, kind, name, more);
    const work = callKey(kind, name, input);
    begin(key, event, kind, name, { ...more, attempt: (failures.get(work) ?? 0) + 1 });
    failures.delete(work);
  };
  const failed = (bar: Bar | undefined, input: string | undefined) => {
    if (bar) failures.set(callKey(bar.kind, bar.name, input), bar.attempt);
  };
  const inputOf = (bar: Bar | undefined) => {
    const event = bar && events[bar.index - (events[0]?.index ?? 0)];
    return event && "input" in event ? event.input?.text : undefined;
  };

  for (const event of events) {
    switch (event.type) {
      case "TaskScheduled":
        retriable(`task ${event.eventId}`, event, "activity", event.name, event.input?.text);
        break;
      case "TaskCompleted":
        finish(`task ${event.scheduledId}`, event, false, endOfQueueTime(event));
        break;
      case "TaskFailed": {
        const bar = finish(`task ${event.scheduledId}`, event, true, endOfQueueTime(event));
        failed(bar, inputOf(bar));
        break;
      }
      case "SubOrchestrationCreated":
        retriable(`child ${event.eventId}`, event, "child", event.name, event.input?.text, {
          instanceId: event.instanceId,
        });
        break;
      case "SubOrchestrationCompleted":
        finish(`child ${event.scheduledId}`, event);
        break;
      case "SubOrchestrationFailed": {
        const bar = finish(`child ${event.scheduledId}`, event, true);
        failed(bar, inputOf(bar));
        break;
      }
      case "TimerCreated":
        begin(
          `timer ${event.eventId}`,
          event,
          "timer",
          "Timer",
          event.fireAt ? { until: Date.parse(event.fireAt) } : {},
        );
        break;
      case "TimerFired":
        finish(`timer ${event.timerId}`, event);
        break;
      case "EntityCalled":
        begin(`entity ${event.requestId}`, event, "entity", `${event.operation} ${event.entityId ?? "entity"}`, {
          ...(event.entityId && { instanceId: event.entityId }),
        });
        break;
      case "EntityCompleted":
      case "EntityFailed":
        finish(`entity ${event.requestId}`, event, event.type === "EntityFailed");
        break;
      case "EntityLockRequested":
        begin(`lock ${event.sectionId}`, event, "lock", `Lock ${event.entities.join(", ")}`);
        break;
      case "EntityLockGranted":
        finish(`lock ${event.sectionId}`, event);
        break;
      case "EventRaised":
        moment(all, event, event.name);
        break;
      case "ExecutionSuspended":
        begin("suspended", event, "event", "Suspended");
        break;
      case "ExecutionResumed":
        finish("suspended", event);
        break;
      case "ExecutionRewound":
        moment(all, event, "Rewound");
        break;
      case "ExecutionCompleted":
      case "ExecutionTerminated":
        leave(all, open, event);
        break;
    }
  }
  return { all, open };
}

/** Returns what all attempts at the same work have in common. */
function callKey(kind: BarKind, name: string, input = ""): string {
  return JSON.stringify([kind, name, input]);
}

/** Adds a bar without a duration. */
function moment(all: Bar[], event: HistoryEvent, name: string): void {
  const at = Date.parse(event.timestamp);
  all.push({ index: event.index, kind: "event", name, state: "done", start: at, end: at, attempt: 1 });
}

/** Ends the bars of all work that was still pending when the orchestration ended. */
function leave(all: Bar[], open: Map<string, number>, event: HistoryEvent): void {
  const end = Date.parse(event.timestamp);
  for (const place of open.values()) Object.assign(all[place]!, { state: "left", end });
  open.clear();
}

const OPEN_KEYS: Record<PendingItem["kind"], string> = {
  activity: "task",
  timer: "timer",
  child: "child",
  turn: "turn",
};

/** Adds the current state of pending work from the server: queued or running, and the number of the attempt. */
export function withPending({ all, open }: Past, pending: Pending | undefined): Bar[] {
  if (!pending || pending.items.length === 0) return all;
  const shown = all.slice();
  for (const item of pending.items) {
    if (item.kind === "turn") {
      const start = Date.parse(item.since ?? pending.asOf);
      shown.push({
        index: -1,
        kind: "turn",
        name: "Next turn",
        state: "open",
        start,
        attempt: item.attempt ?? 1,
        live: item,
        ...leased(item, start),
      });
      continue;
    }
    const place = open.get(`${OPEN_KEYS[item.kind]} ${item.taskId}`);
    if (place === undefined) continue;
    const bar: Bar = { ...all[place]!, live: item };
    if (item.since) Object.assign(bar, leased(item, Date.parse(item.since)));
    if (item.until && bar.kind === "timer") bar.until = Date.parse(item.until);
    shown[place] = bar;
  }
  return shown;
}

function leased({ state, takenOver, redelivered }: PendingItem, since: number): Pick<Bar, "handed" | "heldSince"> {
  if (state !== "at-worker") return {};
  if (takenOver) return { heldSince: since };
  return redelivered ? {} : { handed: since };
}
