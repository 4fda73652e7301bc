/** Splits the time of one attempt at a work item into the time in the queue and the time at a worker, whose SDK has its own queue. */
import type { HistoryEvent, Step, Time } from "../api/types";
import { duration } from "./time";

/** Times in milliseconds. `queued` and `ran` are absent if it is not known when a worker received the work item. */
export interface Attempt {
  total: number;
  queued?: number;
  ran?: number;
}

export type Delivery = Pick<Step, "startedAt" | "redelivered">;

export function attemptOf(scheduledAt: Time, result: HistoryEvent): Attempt {
  const started = "startedAt" in result ? endOfQueueTime(result) : undefined;
  return split(Date.parse(scheduledAt), started, Date.parse(result.timestamp));
}

/** Returns until when an activity was only queued. That is not known if another worker may have had it before. */
export function endOfQueueTime({ startedAt, redelivered }: Delivery): number | undefined {
  return startedAt === undefined || redelivered ? undefined : Date.parse(startedAt);
}

/** Clocks of nodes may differ, so no part is negative. */
export function split(scheduled: number, started: number | undefined, ended: number): Attempt {
  const total = Math.max(0, ended - scheduled);
  if (started === undefined) return { total };
  const queued = Math.min(total, Math.max(0, started - scheduled));
  return { total, queued, ran: total - queued };
}

export function inWords({ total, queued, ran }: Attempt): string {
  if (queued === undefined || ran === undefined) return `${duration(total)} queued or executing`;
  return `${duration(queued)} queued, ${duration(ran)} executing`;
}
