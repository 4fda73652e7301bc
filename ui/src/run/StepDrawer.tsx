/** The selected step: its error or result, its input, and its attempts with their workers. */
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { ChevronDown, ChevronUp, X } from "lucide-react";
import { useEffect, useRef, useState } from "react";
import { historyEvent } from "../api/queries";
import type { Attempt, RunStep } from "../api/types";
import { count } from "../logic/numbers";
import type { Selection } from "../logic/rows";
import { KINDS, lastAttempt, timesOf, titleOf } from "../logic/steps";
import { duration } from "../logic/time";
import { Button } from "../parts/Button";
import { Copy } from "../parts/Copy";
import { ErrorNote } from "../parts/ErrorNote";
import { asText, causes } from "../parts/FailureChain";
import { InstanceLink, WorkerLink } from "../parts/Links";
import { PayloadView } from "../parts/PayloadView";
import { StackTrace } from "../parts/StackTrace";
import { Sign } from "../parts/Status";
import { Clock, Time } from "../parts/Time";
import { useEnd } from "../parts/useNow";
import { RewindFromHere } from "./RewindFromHere";
import { Running } from "./Running";
import { stateOf, StateSign } from "./StepSign";
import type { Run } from "./useRun";

/** Number of the last attempts that are listed initially. */
const FIRST = 20;

interface Props {
  run: Run;
  step: RunStep;
  selection: Selection;
  /** The steps before and after it, in the order of the timeline. */
  neighbours: [Selection | undefined, Selection | undefined];
  isBeside: boolean;
}

export function StepDrawer({ run, step, selection: { instanceId, event }, neighbours, isBeside }: Props) {
  const { hub, select, isChosen } = run;
  const frame = useRef<HTMLElement>(null);
  // On a phone, the drawer is below the first screen, which has the error.
  useEffect(() => {
    if (isChosen) frame.current?.scrollIntoView({ block: "nearest" });
  }, [instanceId, step.index, isChosen]);
  useEffect(() => {
    const close = ({ key }: KeyboardEvent) =>
      key === "Escape" && !document.querySelector(".veil, .popover") && select(undefined);
    window.addEventListener("keydown", close, true);
    return () => window.removeEventListener("keydown", close, true);
  }, [select]);

  // The first event stands for the whole step, and so for its last outcome.
  const chosen = step.attempts.find(({ resultIndex }) => resultIndex === event);
  const attempt = chosen ?? step.attempts.findLast(({ resultIndex }) => resultIndex !== undefined) ?? lastAttempt(step);
  const execution = run.tree.steps.get(instanceId)!.executionId;
  const asked = useQuery(historyEvent(hub, instanceId, execution, attempt.index));
  const hasResult = attempt.resultIndex !== undefined && attempt.resultIndex !== attempt.index;
  const answered = useQuery({
    ...historyEvent(hub, instanceId, execution, attempt.resultIndex ?? 0),
    enabled: hasResult,
  });
  const failure = answered.data?.failure && causes(answered.data.failure).toReversed();
  const error = asked.error ?? answered.error;
  const hasPayloads = ["activity", "sub-orchestration", "entity"].includes(step.kind);
  const live = run.liveOf(instanceId, step);
  const isRunning = live?.state === "at-worker";
  const move = (label: string, to: Selection | undefined, Icon: typeof X) => (
    <Button className="bare" aria-label={label} reason={to ? undefined : "There is none."} onClick={() => select(to)}>
      <Icon />
    </Button>
  );
  const owner = (
    <>
      {KINDS[step.kind]} {step.displayName !== undefined && `${step.name} `}
      {attempt.instanceId !== undefined && <InstanceLink hub={hub} id={attempt.instanceId} />} of{" "}
      <InstanceLink hub={hub} id={instanceId} />
    </>
  );
  const rewind = <RewindFromHere hub={hub} id={instanceId} step={step} />;
  const inHistory = (
    <Link
      to="/hubs/$hub/orchestrations/$id"
      params={{ hub, id: instanceId }}
      search={{ tab: "history", event: attempt.index }}
      className="small"
    >
      Show in history
    </Link>
  );
  return (
    <section className={isBeside ? "drawer beside" : "drawer"} aria-label="Selected step" ref={frame}>
      <header>
        <StateSign state={stateOf(step, run.isCause(instanceId, step), live)} />
        <h2 className={isBeside ? "clip grow" : "clip"}>
          {titleOf(step)} {step.number !== undefined && `#${step.number}`}
        </h2>
        {!isBeside && <p className="faint grow wrap">{owner}</p>}
        {!isBeside && inHistory}
        {!isBeside && rewind}
        {move("Previous step", neighbours[0], ChevronUp)}
        {move("Next step", neighbours[1], ChevronDown)}
        <Button className="bare" aria-label="Close" onClick={() => select(undefined)}>
          <X />
        </Button>
      </header>
      <div className="parts">
        {isBeside && <p className="faint wrap">{owner}</p>}
        {isBeside && rewind}
        {error && <ErrorNote error={error} />}
        {isRunning && !chosen ? (
          <Running
            key={`${instanceId} ${live.taskId}`}
            hub={hub}
            id={instanceId}
            item={live}
            isStopping={run.instance.cancellation?.state === "stopping"}
          />
        ) : failure ? (
          <section className="part">
            <header>
              <h3>Error</h3>
              <span className="faint grow">of attempt {count(step.attempts.indexOf(attempt) + 1)}</span>
              <Copy text={() => failure.map(asText).join("\n")} what="error" />
            </header>
            <div className="errors" tabIndex={0}>
              {failure.map(({ type, message, stackTrace }, depth) => (
                <div key={depth}>
                  <pre className={depth === 0 ? "failed" : undefined}>
                    {depth > 0 && "wrapped in "}
                    <b>{type.replace(/^builtins\./, "")}:</b> {message}
                  </pre>
                  {stackTrace && <StackTrace trace={stackTrace} isMain={depth === 0} />}
                </div>
              ))}
            </div>
          </section>
        ) : (
          hasPayloads && (
            <PayloadView
              key={`result ${attempt.index}`}
              title="Result"
              payload={answered.data?.result}
              isUnread={hasResult && !answered.data}
            />
          )
        )}
        {step.kind !== "timer" && step.kind !== "lock" && (
          <PayloadView
            key={`input ${attempt.index}`}
            title={asked.data?.reason ? "Reason" : "Input"}
            payload={asked.data?.input ?? asked.data?.reason}
            isUnread={!asked.data}
          />
        )}
        <Attempts key={step.index} run={run} instanceId={instanceId} step={step} current={attempt} />
        {isBeside && inHistory}
      </div>
    </section>
  );
}

function Attempts({
  run,
  instanceId,
  step,
  current,
}: {
  run: Run;
  instanceId: string;
  step: RunStep;
  current: Attempt;
}) {
  const [all, setAll] = useState(false);
  const now = useEnd(run.instance.completedAt);
  const newestFirst = step.attempts.map((attempt, place) => ({ attempt, number: place + 1 })).toReversed();
  const queue = step.attempts.findLast((attempt) => attempt.queue !== undefined)?.queue;
  const live = run.liveOf(instanceId, step);
  const isActivity = step.kind === "activity";
  return (
    <section className="part" aria-label="Attempts" tabIndex={0}>
      <header>
        <h3 className="grow">{isActivity || step.attempts.length > 1 ? "Attempts" : "Times"}</h3>
        {queue !== undefined && (
          <span className="row queue">
            <span className="faint">Task queue</span>
            <Link to="/hubs/$hub/queues/$name" params={{ hub: run.hub, name: queue }} className="clip">
              {queue}
            </Link>
          </span>
        )}
      </header>
      <table>
        <thead>
          <tr>
            <th>No.</th>
            <th className={isActivity ? "secondary" : undefined}>Started</th>
            {isActivity && <th>Worker</th>}
            {isActivity && <th className="number">Queued</th>}
            <th className="number">{isActivity ? "Execution" : "Took"}</th>
          </tr>
        </thead>
        <tbody>
          {step.dueAt !== undefined && step.state !== "abandoned" && (
            <tr>
              <td colSpan={5} className="running">
                {step.kind === "timer" ? "Due" : `Attempt ${count(step.attempts.length + 1)} is due`}{" "}
                <Time at={step.dueAt} />
              </td>
            </tr>
          )}
          {newestFirst.slice(0, all ? undefined : FIRST).map(({ attempt, number }) => {
            const hasEnded = attempt.endedAt !== undefined;
            const { total, queued, ran } = timesOf(attempt, now, live);
            const worker = hasEnded ? attempt.worker : live?.worker?.id;
            const [tone, label] = hasEnded
              ? stateOf({ ...step, state: attempt.failure === undefined ? "completed" : "failed" }, true)
              : stateOf(step, false, live);
            return (
              <tr key={attempt.index} aria-current={attempt === current || undefined}>
                <td>
                  <button
                    type="button"
                    aria-label={`Attempt ${number}: ${label}`}
                    onClick={() => run.select({ instanceId, event: attempt.resultIndex ?? attempt.index })}
                  >
                    <Sign tone={tone} />
                    {number}
                  </button>
                </td>
                <td className={isActivity ? "soft secondary" : "soft"}>
                  <Clock at={attempt.scheduledAt} />
                </td>
                {isActivity && <td>{worker === undefined ? "–" : <WorkerLink hub={run.hub} id={worker} />}</td>}
                {isActivity && queued !== undefined && <td className="number soft">{duration(queued)}</td>}
                <td className="number soft" colSpan={isActivity && queued === undefined ? 2 : 1}>
                  {isActivity && ran === undefined
                    ? `${duration(total)} in total`
                    : duration(isActivity ? ran! : total)}
                </td>
              </tr>
            );
          })}
        </tbody>
      </table>
      {!all && step.attempts.length > FIRST && (
        <p className="line">
          <button type="button" className="json-more small" onClick={() => setAll(true)}>
            Show the other {count(step.attempts.length - FIRST)}
          </button>
        </p>
      )}
    </section>
  );
}
