/** A status as shape and text. Each status has its own shape, so it can be recognized without colours. */
import type { OrchestrationRow, Status as StatusName } from "../api/types";

export const STATUSES: StatusName[] = ["Running", "Pending", "Suspended", "Completed", "Failed", "Terminated"];

/** A colour with its shape. `passed-on` has failed because a step in it has. */
export type Tone = Lowercase<StatusName> | "waiting" | "warn" | "passed-on" | "abandoned";

export const toneOf = (status: StatusName) => status.toLowerCase() as Tone;

/** A shape. Without a label, screen readers skip it. */
export function Sign({ tone, label }: { tone: Tone; label?: string }) {
  return <span className="sign" data-tone={tone} {...(label && { role: "img", "aria-label": label })} />;
}

export function StatusSign({ status }: { status: StatusName }) {
  return <Sign tone={toneOf(status)} />;
}

export function Status({ status }: { status: StatusName }) {
  return (
    <span className={`status ${status.toLowerCase()}`}>
      <StatusSign status={status} />
      {status}
    </span>
  );
}

/** The status of an instance. One that is suspended before its first step stays `Pending`, as the SDKs expect. */
export function RowStatus({ row: { status, attention, cancellation } }: { row: OrchestrationRow }) {
  return (
    <span>
      <Status status={status} />
      {status === "Pending" && attention?.reason === "suspended" && <span className="suspended">, suspended</span>}
      {cancellation && <span className="soft">, canceled</span>}
    </span>
  );
}
