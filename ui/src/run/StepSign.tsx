/** The shapes for the states of steps and groups. */
import type { PendingItem, RunStep } from "../api/types";
import type { Tally } from "../logic/steps";
import { Sign, type Tone } from "../parts/Status";

const STATES: Record<RunStep["state"], [Tone, string]> = {
  pending: ["running", "Running"],
  "backing-off": ["waiting", "Waiting to retry"],
  completed: ["completed", "Completed"],
  failed: ["failed", "Failed"],
  abandoned: ["abandoned", "Without a result"],
};

/** Returns the tone and the words for the state of a step. Only a failure that begins in the step is solid. */
export function stateOf({ kind, state }: RunStep, isCause = false, live?: PendingItem): [Tone, string] {
  if (live?.state === "held") return ["warn", "Held"];
  if (state === "failed" && kind === "sub-orchestration" && !isCause) return ["passed-on", "Failed"];
  if (state === "pending" && ["timer", "lock", "suspension"].includes(kind)) return ["waiting", "Waiting"];
  return STATES[state];
}

export function stateOfGroup({ failed, open, abandoned }: Tally): [Tone, string] {
  if (failed > 0) return ["passed-on", "Some failed"];
  return STATES[open > 0 ? "pending" : abandoned > 0 ? "abandoned" : "completed"];
}

export function StateSign({ state: [tone, label] }: { state: [Tone, string] }) {
  return <Sign tone={tone} label={label} />;
}
