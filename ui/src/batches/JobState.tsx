/** The state of a batch job, as a shape and a word. A finished job is green only if none of its orchestrations failed. */
import type { Batch } from "../api/types";
import { Sign, type Tone } from "../parts/Status";

const STATES: Record<Batch["state"], [word: string, tone: Tone]> = {
  running: ["running", "running"],
  completed: ["finished", "completed"],
  canceled: ["canceled", "terminated"],
  failed: ["stopped by an error", "failed"],
};

export function JobState({ batch }: { batch: Batch }) {
  const [word, usual] = STATES[batch.state];
  const hasFailures = batch.failed > 0 || (batch.outcome?.byStatus.Failed ?? 0) > 0;
  const tone = batch.state === "completed" && hasFailures ? "warn" : usual;
  return (
    <span className="pill" data-tone={tone}>
      <Sign tone={tone} />
      {word}
    </span>
  );
}
