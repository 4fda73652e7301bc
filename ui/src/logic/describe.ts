/** Describes history events in one line each: title, subject and beginning of the content. */
import type { Failure, HistoryEvent, Payload, Time } from "../api/types";
import { readable } from "./json";

export interface Description {
  title: string;
  /** Name of the orchestration, activity, event or operation. */
  subject?: string;
  /** Beginning of the payload, or other details. */
  gist?: string;
  /** Time for which a timer is set. */
  until?: Time;
  tone?: "failed" | "faint";
}

export function describe(event: HistoryEvent): Description {
  switch (event.type) {
    case "OrchestratorStarted":
      return { title: "Turn started", tone: "faint" };
    case "OrchestratorCompleted":
      return { title: "Turn ended", tone: "faint" };
    case "ExecutionStarted":
      return { title: "Started", subject: event.name, ...gist(event.input) };
    case "ExecutionCompleted":
      return {
        title: event.status === "ContinuedAsNew" ? "Continued as new" : event.status,
        ...outcome(event.result, event.failure),
      };
    case "ExecutionTerminated":
      return {
        title: "Terminated",
        ...(event.recurse && { subject: "with sub-orchestrations" }),
        ...gist(event.reason),
      };
    case "ExecutionSuspended":
      return { title: "Suspended", ...gist(event.reason) };
    case "ExecutionResumed":
      return { title: "Resumed", ...gist(event.reason) };
    case "ExecutionRewound":
      return { title: "Rewound", ...gist(event.reason) };
    case "TaskScheduled":
      return { title: "Activity scheduled", subject: event.name, ...gist(event.input) };
    case "TaskCompleted":
      return { title: "Activity completed", ...gist(event.result) };
    case "TaskFailed":
      return { title: "Activity failed", ...outcome(undefined, event.failure), tone: "failed" };
    case "SubOrchestrationCreated":
      return { title: "Sub-orchestration created", subject: event.name, gist: event.instanceId };
    case "SubOrchestrationCompleted":
      return { title: "Sub-orchestration completed", ...gist(event.result) };
    case "SubOrchestrationFailed":
      return { title: "Sub-orchestration failed", ...outcome(undefined, event.failure), tone: "failed" };
    case "TimerCreated":
      return { title: "Timer set", ...(event.fireAt && { until: event.fireAt }) };
    case "TimerFired":
      return { title: "Timer fired" };
    case "EventSent":
      return { title: "Event sent", subject: event.name, gist: `to ${event.instanceId}` };
    case "EventRaised":
      return { title: "Event received", subject: event.name, ...gist(event.input) };
    case "EntitySignaled":
      return { title: "Entity signaled", subject: event.operation, ...(event.entityId && { gist: event.entityId }) };
    case "EntityCalled":
      return { title: "Entity called", subject: event.operation, ...(event.entityId && { gist: event.entityId }) };
    case "EntityCompleted":
      return { title: "Entity completed", ...gist(event.result) };
    case "EntityFailed":
      return { title: "Entity failed", ...outcome(undefined, event.failure), tone: "failed" };
    case "EntityLockRequested":
      return { title: "Lock requested", gist: event.entities.join(", ") };
    case "EntityLockGranted":
      return { title: "Lock granted" };
    case "EntityUnlocked":
      return { title: "Lock released", ...(event.entityId && { gist: event.entityId }) };
    case "ContinuedAsNew":
      return { title: "Continued as new", ...gist(event.input) };
    case "Other":
      return { title: event.name, tone: "faint" };
  }
}

/** The event that scheduled the work of a result. Results do not contain the name. */
export interface Asked {
  name?: string;
  at: Time;
}

/** Returns the scheduling of each result, by the index of the result. */
export function askedFor(events: HistoryEvent[]): Map<number, Asked> {
  const asked = new Map<string, Asked>();
  const found = new Map<number, Asked>();
  for (const event of events) {
    const family = FAMILIES[event.type];
    if (family && "name" in event) asked.set(`${family} ${event.eventId}`, { name: event.name, at: event.timestamp });
    else if (event.type === "EntityCalled")
      asked.set(`Entity ${event.requestId}`, { name: event.operation, at: event.timestamp });
    const key =
      "scheduledId" in event
        ? `${event.type.replace(/Completed|Failed/, "")} ${event.scheduledId}`
        : event.type === "EntityCompleted" || event.type === "EntityFailed"
          ? `Entity ${event.requestId}`
          : undefined;
    const scheduling = key === undefined ? undefined : asked.get(key);
    if (scheduling) found.set(event.index, scheduling);
  }
  return found;
}

/** Returns the result of a scheduling event, or the scheduling event of a result. */
export function counterpart(event: HistoryEvent, events: HistoryEvent[]): HistoryEvent | undefined {
  if (event.type === "TaskScheduled" || event.type === "SubOrchestrationCreated" || event.type === "TimerCreated") {
    return after(event, events, (other) => askedBy(other) === event.eventId && sameFamily(event, other));
  }
  if (event.type === "EntityCalled")
    return after(
      event,
      events,
      (other) =>
        (other.type === "EntityCompleted" || other.type === "EntityFailed") && other.requestId === event.requestId,
    );
  const asked = askedBy(event);
  if (asked !== undefined) return before(event, events, (other) => other.eventId === asked && sameFamily(other, event));
  if (event.type === "EntityCompleted" || event.type === "EntityFailed")
    return before(event, events, (other) => other.type === "EntityCalled" && other.requestId === event.requestId);
  return undefined;
}

function askedBy(event: HistoryEvent): number | undefined {
  if ("scheduledId" in event) return event.scheduledId;
  return event.type === "TimerFired" ? event.timerId : undefined;
}

const FAMILIES: Partial<Record<HistoryEvent["type"], string>> = {
  TaskScheduled: "Task",
  SubOrchestrationCreated: "SubOrchestration",
  TimerCreated: "Timer",
};

function sameFamily(asked: HistoryEvent, answer: HistoryEvent): boolean {
  const family = FAMILIES[asked.type];
  return family !== undefined && answer.type.startsWith(family);
}

function after(
  event: HistoryEvent,
  events: HistoryEvent[],
  is: (other: HistoryEvent) => boolean,
): HistoryEvent | undefined {
  const first = events[0]?.index ?? 0;
  for (let at = event.index - first + 1; at < events.length; at += 1) if (is(events[at]!)) return events[at];
  return undefined;
}

function before(
  event: HistoryEvent,
  events: HistoryEvent[],
  is: (other: HistoryEvent) => boolean,
): HistoryEvent | undefined {
  const first = events[0]?.index ?? 0;
  for (let at = event.index - first - 1; at >= 0; at -= 1) if (is(events[at]!)) return events[at];
  return undefined;
}

const GIST_MAX = 200;

function gist(payload: Payload | undefined): { gist?: string } {
  // An escape is up to six times as long as its character.
  return payload ? { gist: readable(payload.text.slice(0, 6 * GIST_MAX)).slice(0, GIST_MAX) } : {};
}

function outcome(result: Payload | undefined, failure: Failure | undefined): Partial<Description> {
  return failure ? { gist: `${failure.type}: ${failure.message}`.slice(0, GIST_MAX), tone: "failed" } : gist(result);
}
