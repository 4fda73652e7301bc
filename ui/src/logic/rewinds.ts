/** The steps from which a rewind can start, and the options that select them. */
import type { RewindChoice, RewindPlan, RunStep } from "../api/types";
import type { Option } from "./cli";

/** Where a rewind starts. Without `from`, it starts at the failure, or where the instance was terminated. */
export interface Start {
  from?: string | undefined;
  call?: number | undefined;
}

export interface RewindOptions extends Start {
  failedCall?: boolean;
  dropEvents?: boolean;
  reopen?: boolean;
}

/** Maximum number of steps in a list to choose from. The timeline offers all of them. */
const LISTED_MAX = 500;

/** Returns the fields of a request. Unset ones are left out, because an older node rejects fields that it does not know. */
export function fieldsOf({ from, call, failedCall, dropEvents, reopen }: RewindOptions) {
  return {
    ...(from && { from, ...(failedCall ? { failedCall } : call && { call }), ...(dropEvents && { dropEvents }) }),
    ...(reopen && { reopen }),
  };
}

/** Returns the same options for the command line. */
export function flagsOf({ from, call, failedCall, dropEvents, reopen }: RewindOptions): Record<string, Option> {
  return {
    reopen,
    ...(from && { from, call: failedCall ? "failed" : call?.toString(), "drop-events": dropEvents }),
  };
}

export const keyOf = ({ from, call }: Start) => JSON.stringify([from, call]);

/** Returns the start of a choice. */
export const startOf = ({ from, call }: RewindChoice): Start => ({ from, call });

/** Returns the steps to choose from, each with a title. `chosen` is always among them. */
export function startsOf(steps: RunStep[], plan: RewindPlan | undefined, chosen: Start | undefined): [Start, string][] {
  const calls = steps.filter((step) => step.call !== undefined);
  const repeated = new Set(calls.filter((step) => step.call! > 1).map((step) => step.name));
  const title = ({ from = "", call }: Start) =>
    call === undefined ? `Everything from ${from}` : `From ${from}${repeated.has(from) ? `, call ${call}` : ""}`;
  // While the cluster is being upgraded, steps can only be chosen by name.
  const starts: Start[] =
    calls.length > 0
      ? calls.slice(0, LISTED_MAX).map(({ name, call }) => ({ from: name, call }))
      : (plan?.steps ?? []).map((from) => ({ from }));
  if (chosen?.from && !starts.some((start) => keyOf(start) === keyOf(chosen))) starts.unshift(chosen);
  return starts.map((start) => [start, title(start)]);
}
