/** The steps in parallel branches that failed with other errors. Each is a link that selects it. */
import { Link } from "@tanstack/react-router";
import type { FailedStep } from "../api/types";
import { titleOf } from "../logic/steps";
import { ErrorText } from "./Verdict";

export function OtherFailures({ hub, id, steps }: { hub: string; id: string; steps: FailedStep[] }) {
  return (
    <ul className="other-failures" aria-label="Other failures">
      {steps.map((step) => (
        <li key={`${step.index} ${step.instanceId}`}>
          <span className="soft">Also</span>
          <Link
            to="/hubs/$hub/orchestrations/$id"
            params={{ hub, id }}
            search={(old) => ({
              tab: old.tab === "flow" ? "flow" : undefined,
              event: step.index,
              in: step.instanceId === id ? undefined : step.instanceId,
            })}
            className="clip"
            replace
          >
            {titleOf(step)}
          </Link>
          {step.failure !== undefined && <ErrorText error={step.failure} />}
        </li>
      ))}
    </ul>
  );
}
