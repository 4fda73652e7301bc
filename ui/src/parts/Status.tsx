/** A status as icon and text. Each icon has its own shape, so the status can be recognized without colours. */
import type { ReactNode } from "react";
import type { OrchestrationRow, Status as StatusName } from "../api/types";

export const STATUSES: StatusName[] = ["Running", "Pending", "Suspended", "Completed", "Failed", "Terminated"];

const SIGNS: Record<StatusName, ReactNode> = {
  Pending: <circle cx="6" cy="6" r="4.25" strokeDasharray="2.2 2.2" />,
  Running: (
    <>
      <circle cx="6" cy="6" r="4.25" opacity=".35" />
      <path d="M6 1.75A4.25 4.25 0 0 1 10.25 6" />
    </>
  ),
  Suspended: <path d="M4.2 2.5v7M7.8 2.5v7" />,
  Completed: <path d="m2 6.4 2.7 2.8L10 3.4" />,
  Failed: <path d="m2.8 2.8 6.4 6.4m0-6.4L2.8 9.2" />,
  Terminated: <rect x="2.75" y="2.75" width="6.5" height="6.5" rx="1" />,
  Canceled: <path d="M2 6h8" />,
};

export function StatusSign({ status }: { status: StatusName }) {
  return (
    <svg className={`sign ${status.toLowerCase()}`} viewBox="0 0 12 12" aria-hidden="true">
      {SIGNS[status]}
    </svg>
  );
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
export function RowStatus({ row: { status, attention } }: { row: Pick<OrchestrationRow, "status" | "attention"> }) {
  return (
    <span>
      <Status status={status} />
      {status === "Pending" && attention?.reason === "suspended" && <span className="suspended">, suspended</span>}
    </span>
  );
}
