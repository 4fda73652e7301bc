/** Says that an instance has continued as new or was canceled, and which caller has last terminated, suspended, resumed or rewound it. */
import { Repeat, UserRound } from "lucide-react";
import type { Intervention, Orchestration } from "../api/types";
import { Part } from "../parts/Prose";
import { Time } from "../parts/Time";
import { RemovedStepsLink } from "./RemovedSteps";

export function Past({ instance }: { instance: Orchestration }) {
  const { continuedAt, cancellation, intervention, recordedRewinds } = instance;
  if (!continuedAt && !cancellation && !intervention && !recordedRewinds) return null;
  return (
    <ul className="past soft wrap" aria-label="Past changes">
      {continuedAt && (
        <li>
          <Repeat />
          <p>
            It continued as new <Time at={continuedAt} />. Its earlier steps and history are not kept.
          </p>
        </li>
      )}
      {cancellation && <Change action="canceled" {...cancellation} isQuotedBelow={instance.status !== "Failed"} />}
      {intervention && <Change {...intervention} isQuotedBelow={intervention.action === "terminated"} />}
      <RemovedStepsLink instance={instance} />
    </ul>
  );
}

interface ChangeProps extends Omit<Intervention, "action"> {
  action: string;
  /** Whether the verdict quotes the reason. */
  isQuotedBelow: boolean;
}

function Change({ action, at, by, reason, isQuotedBelow }: ChangeProps) {
  const quoted = isQuotedBelow ? undefined : reason;
  return (
    <li>
      <UserRound />
      <p>
        It was {action} <Time at={at} />
        {by && (
          <>
            {" "}
            by <Part kind="name" text={by} />
          </>
        )}
        {quoted ? (
          <>
            : <Part kind="quote" text={quoted} />
          </>
        ) : (
          "."
        )}
      </p>
    </li>
  );
}
