/** Names and explanations of the bulk actions. */
import type { Batch, BatchAction } from "../api/types";
import { plural } from "../logic/numbers";
import { labelOf } from "../logic/periods";

interface About {
  title: string;
  /** Labels of the dialog's buttons, if the title and “Cancel” would be ambiguous. */
  verb?: string;
  dismiss?: string;
  means: string;
  danger?: boolean;
  /** Label of the option to include sub-orchestrations. */
  children?: string;
}

export const BULK_ACTIONS: Record<BatchAction, About> = {
  rewind: {
    title: "Rewind",
    means:
      "What failed runs again, under the same IDs. Successful steps keep their results, unless they are listed below. Fix the error first.",
  },
  restart: {
    title: "Restart",
    means: "Each one starts from the beginning with the same input. All its activities run again.",
  },
  retry: {
    title: "Retry now",
    means:
      "Steps that are waiting for their next attempt are retried now. Parked work is offered to workers. Fix the error first.",
  },
  suspend: {
    title: "Suspend",
    means: "Work that has already started finishes. After that, they do not continue until you resume them.",
  },
  resume: { title: "Resume", means: "Suspended orchestrations continue where they stopped." },
  cancel: {
    title: "Cancel",
    verb: "Cancel orchestrations",
    dismiss: "Close",
    means:
      "Their open calls fail once they have stopped running, and then their code can clean up. Sub-orchestrations are canceled with their parents.",
    danger: true,
  },
  terminate: {
    title: "Terminate",
    means: "They end immediately. Running activities are not interrupted, but their results are ignored.",
    danger: true,
    children: "Include sub-orchestrations",
  },
  purge: {
    title: "Purge",
    means: "They are deleted with their histories. This cannot be undone.",
    danger: true,
    children: "Include sub-orchestrations",
  },
};

export const BULK_ACTION_NAMES = Object.keys(BULK_ACTIONS) as BatchAction[];

/** Describes which orchestrations a bulk action was started for. */
export function selectionOf({ terms, instanceIds }: Batch): string {
  if (!terms) return plural(instanceIds ?? 0, "selected orchestration");
  return terms.map(labelOf).join(", ") || "all";
}
