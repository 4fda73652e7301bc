/** Describes how the instances of a bulk action ended. */
import type { Batch, BatchOutcome, Status } from "../api/types";
import { count } from "./numbers";

export interface OutcomeText {
  text: string;
  tone: "ok" | "warning" | "";
}

const ENDS: [status: Status, verb: string][] = [
  ["Completed", "completed"],
  ["Failed", "failed again"],
  ["Terminated", "terminated"],
  ["Canceled", "canceled"],
  ["Running", "still running"],
  ["Pending", "not started yet"],
  ["Suspended", "suspended"],
];

export function outcomeText(
  { state, action, interrupted }: Pick<Batch, "state" | "action" | "interrupted">,
  outcome: Omit<BatchOutcome, "items">,
): OutcomeText {
  const { changed, followed, byStatus, gone } = outcome;
  if (changed === 0 && interrupted) return { text: "No outcome is known.", tone: "" };
  if (changed === 0)
    return { text: state === "running" ? "No outcome is known yet." : "Nothing was changed.", tone: "" };
  const completed = byStatus.Completed ?? 0;
  if (completed === changed && state !== "running" && !interrupted)
    return { text: changed === 1 ? "It has completed." : `All ${count(changed)} have completed.`, tone: "ok" };
  const isRetry = action === "rewind" || action === "restart";
  const parts = ENDS.filter(([status]) => byStatus[status]).map(
    ([status, verb]) => `${count(byStatus[status]!)} ${isRetry ? verb : verb.replace(" again", "")}`,
  );
  if (gone > 0) parts.push(`${count(gone)} purged since`);
  const only = followed < changed ? `The first ${count(followed)} of ${count(changed)}: ` : `Of ${count(changed)}: `;
  return { text: `${only}${parts.join(", ")}.`, tone: byStatus.Failed ? "warning" : "" };
}
