/** Says in which step the failure of an instance began, at any depth, and offers the rewind. */
import { useQuery } from "@tanstack/react-query";
import { Link, useNavigate } from "@tanstack/react-router";
import { Rewind } from "lucide-react";
import { rewindPlan } from "../api/queries";
import type { Orchestration, RewindPlan, Steps, Why } from "../api/types";
import { count, plural } from "../logic/numbers";
import { titleOf } from "../logic/steps";
import { Advice } from "../parts/Advice";
import { Button } from "../parts/Button";
import { causes, FailureChain } from "../parts/FailureChain";
import { InstanceLink } from "../parts/Links";
import { Part } from "../parts/Prose";
import { useObstacle } from "../parts/useObstacle";
import { OtherFailures } from "./OtherFailures";
import { ErrorText, Verdict } from "./Verdict";

interface Props {
  hub: string;
  instance: Orchestration;
  /** Absent if the server could not explain the failure. */
  why: Why | undefined;
  /** Those of the instance itself, if its history has been read. */
  steps: Steps | undefined;
}

export function Failed({ hub, instance, why, steps }: Props) {
  const { instanceId: id, failureDetails, actions } = instance;
  const { failedStep: step, chain = [] } = why ?? {};
  // An explanation also names no step if a history could not be read, so only the steps can show that none has failed.
  const isOwn = steps?.executionId === instance.executionId && steps.failedStep === undefined;
  const navigate = useNavigate();
  const obstacle = useObstacle() ?? (actions.rewind.allowed ? undefined : actions.rewind.reason);
  const planned = rewindPlan(hub, id);
  const plan = useQuery({
    ...planned,
    queryKey: [...planned.queryKey, instance.executionId],
    staleTime: Infinity,
    retry: false,
  }).data;
  const target = plan?.choices?.[0]?.instanceId ?? plan?.failedAncestor ?? id;
  // The parent will retry this orchestration, or has handled its failure.
  const ofParent = plan?.warnings?.some(({ kind }) => kind === "parent") ? plan.advice : undefined;
  const mismatch = why?.reasons.find((reason) => reason.nonDeterministic)?.error;
  const error = mismatch ?? step?.failure ?? instance.cause ?? why?.reasons[0]?.error;
  const leftWork = why?.reasons.slice(1).find((reason) => reason.kind === "ended");
  const setToHold = why?.reasons[0]?.adviceParts?.find(
    ({ kind, text }) => kind === "command" && text.endsWith("--on-code-mismatch hold"),
  );
  const wrappers = Math.max(failureDetails ? causes(failureDetails).length - 1 : 0, chain.length, step ? 1 : 0);
  // A sub-orchestration that has failed in its own code is the last link already.
  const links = chain.filter((link, place) => place < chain.length - 1 || link.instanceId === step?.instanceId);
  return (
    <Verdict
      label="Why it failed"
      tone="failed"
      heading={
        <>
          <Part kind="name" text={step ? titleOf(step) : instance.name} /> failed
          {mismatch
            ? ", because its code does not match its history"
            : step
              ? step.attempts > 1 && ` after ${count(step.attempts)} attempts`
              : isOwn && " in its own code"}
        </>
      }
      evidence={
        <>
          {error !== undefined && <ErrorText error={error} />}
          {why?.otherFailedSteps && <OtherFailures hub={hub} id={id} steps={why.otherFailedSteps} />}
          {leftWork && (
            <p className="soft">{leftWork.text} To stop this work, cancel or terminate the orchestration.</p>
          )}
        </>
      }
      effect={
        <>
          {mismatch ? (
            <>
              Deploy the previous code, then rewind.
              <br />
              <code>longhaul replay</code> checks new code beforehand.
            </>
          ) : (
            ofParent === undefined &&
            (instance.cancellation
              ? "It was canceled, so a rewind must start from a step that you choose."
              : "Fix the error, then rewind.")
          )}
          {ofParent === undefined ? (
            <>
              <br />
              {plan && !instance.cancellation && effectOf(plan, id)}
            </>
          ) : (
            <Advice text={ofParent} parts={plan?.adviceParts} hub={hub} />
          )}
          {setToHold && (
            <>
              <br />
              To hold such work until a rollback, run <Part {...setToHold} />
            </>
          )}
        </>
      }
      button={
        ofParent === undefined && (
          <Button
            tone="primary"
            reason={obstacle}
            onClick={() =>
              void navigate({
                to: "/hubs/$hub/orchestrations/$id",
                params: { hub, id: target },
                search: (old) => ({ ...(target === id && old), action: "rewind" }),
                replace: target === id,
              })
            }
          >
            <Rewind />
            <span className="clip">{target === id ? "Rewind…" : `Rewind ${target}…`}</span>
          </Button>
        )
      }
      chain={
        step && (
          <>
            {(links.length > 0 ? links : [{ instanceId: id, name: undefined }]).map((link, place) => (
              <li key={place} title={link.instanceId}>
                <InstanceLink hub={hub} id={link.instanceId}>
                  {place === 0 ? undefined : link.name}
                </InstanceLink>
              </li>
            ))}
            <li>
              <Link
                to="/hubs/$hub/orchestrations/$id"
                params={{ hub, id }}
                search={(old) => ({
                  tab: old.tab === "flow" ? "flow" : undefined,
                  event: step.index,
                  in: step.instanceId === id ? undefined : step.instanceId,
                })}
                replace
              >
                {titleOf(step)} #{step.number}
              </Link>
            </li>
          </>
        )
      }
      more={
        failureDetails && {
          title:
            wrappers > 0 ? plural(wrappers, "error that wraps this one", "errors that wrap this one") : "Full error",
          content: <FailureChain failure={failureDetails} />,
        }
      }
    />
  );
}

function effectOf(
  { activities, subOrchestrations, more, kept, failedAncestor, choices = [], messages = [] }: RewindPlan,
  id: string,
): string {
  const isOpen = choices.length > 1 || choices[0]?.onlyFailed;
  if (choices[0] && !isOpen && choices[0].from === undefined) return "Its terminated sub-orchestrations continue.";
  if (choices[0]) {
    const whose = choices[0].instanceId === id ? "The code" : `The code of ${choices[0].instanceId}`;
    return `${whose} continued after the failure, so ${isOpen ? "you choose where to start" : "it starts at the failed call"}.`;
  }
  if (failedAncestor !== undefined) return "Its ancestor also failed.";
  const restarted = subOrchestrations.filter(({ startsAgain }) => startsAgain !== undefined).length;
  const again =
    activities.length === 0
      ? "No activity runs"
      : `${more ? "At least " : ""}${plural(activities.length, "activity runs", "activities run")}`;
  const children = restarted > 0 ? `; ${plural(restarted, "child starts", "children start")} again` : "";
  const sent = messages.length > 0 ? `; ${plural(messages.length, "message")} may be sent again` : "";
  return `${again} again${children}${sent}; ${plural(kept, "result is", "results are")} kept.`;
}
