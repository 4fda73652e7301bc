/** Says that an instance has continued as new, and which caller has last terminated, suspended, resumed or rewound it. */
import { Repeat, UserRound } from "lucide-react";
import type { Intervention, Orchestration } from "../api/types";
import { Part } from "../parts/Prose";
import { Time } from "../parts/Time";
import { RemovedStepsLink } from "./RemovedSteps";

export function Past({ instance }: { instance: Orchestration }) {
  const { continuedAt, intervention, recordedRewinds } = instance;
  if (!continuedAt && !intervention && !recordedRewinds) return null;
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
      {intervention && <Change {...intervention} />}
      <RemovedStepsLink instance={instance} />
    </ul>
  );
}

function Change({ action, at, by, reason }: Intervention) {
  // The verdict quotes the reason of a termination.
  const quoted = action === "terminated" ? undefined : reason;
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
