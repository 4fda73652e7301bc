/** The steps from which a rewind can start, and the options that select them. */
import type { LateEvents, RewindChoice, RewindWarning, RunStep } from "../api/types";
import type { Option } from "./cli";

/** Where a rewind starts. Without `from`, it starts at the failure, or where the instance was terminated. */
export interface Start {
  from?: string | undefined;
  call?: number | undefined;
  /** Without `from`: the user knows that the steps after the failure undid nothing. */
  onlyFailed?: boolean | undefined;
}

export interface RewindOptions extends Start {
  failedCall?: boolean;
  dropEvents?: boolean;
  reopen?: boolean;
}

/** Maximum number of steps in a list to choose from. The timeline offers all of them. */
const LISTED_MAX = 500;

/** Returns the fields of a request, without those that are unset or do not apply. */
export function fieldsOf({ from, call, failedCall, dropEvents, onlyFailed, reopen }: RewindOptions) {
  return {
    ...(from && { from, ...(failedCall ? { failedCall } : call && { call }) }),
    ...(dropEvents && { dropEvents }),
    ...(!from && onlyFailed && { onlyFailed }),
    ...(reopen && { reopen }),
  };
}

/** Returns the same options for the command line. */
export function flagsOf({
  from,
  call,
  failedCall,
  dropEvents,
  onlyFailed,
  reopen,
}: RewindOptions): Record<string, Option> {
  return {
    reopen,
    ...(from && { from, call: failedCall ? "failed" : call?.toString() }),
    "drop-events": dropEvents,
    ...(!from && onlyFailed && { "only-failed": true }),
  };
}

/** Lists the names of late events after a colon, such as ": approval, payment (2)". Returns nothing if they are unknown. */
export function eventNames({ kept, names = {} }: LateEvents): string {
  const entries = Object.entries(names);
  if (entries.length === 0) return "";
  const others = entries.reduce((rest, [, count]) => rest - count, kept);
  const listed = entries.map(([name, count]) => (count === 1 ? name : `${name} (${count})`));
  return `: ${[...listed, ...(others > 0 ? [`and ${others} more`] : [])].join(", ")}`;
}

export const keyOf = ({ from, call, onlyFailed }: Start) => JSON.stringify([from, call, onlyFailed]);

/** Returns the start of a choice. */
export const startOf = ({ from, call, onlyFailed }: RewindChoice): Start => ({ from, call, onlyFailed });

/** Returns whether sub-orchestrations start over, which the user has to confirm. */
export const restarts = (warnings: RewindWarning[] = []) => warnings.some(({ kind }) => kind === "restarts");

/** Returns the steps to choose from, each with a title. `chosen` is always among them. */
export function startsOf(steps: RunStep[], chosen: Start | undefined): [Start, string][] {
  const calls = steps.filter((step) => step.call !== undefined);
  const repeated = new Set(calls.filter((step) => step.call! > 1).map((step) => step.name));
  const title = ({ from = "", call }: Start) =>
    call === undefined ? `Everything from ${from}` : `From ${from}${repeated.has(from) ? `, call ${call}` : ""}`;
  const starts: Start[] = calls.slice(0, LISTED_MAX).map(({ name, call }) => ({ from: name, call }));
  if (chosen?.from && !starts.some((start) => keyOf(start) === keyOf(chosen))) starts.unshift(chosen);
  return starts.map((start) => [start, title(start)]);
}
