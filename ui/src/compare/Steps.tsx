/** The steps of two runs side by side. It begins at the first difference, and buttons lead to the others. */
import { Link } from "@tanstack/react-router";
import { useEffect, useMemo, useRef, useState } from "react";
import type { ComparedStep, Comparison, Difference, OrchestrationRow, Step } from "../api/types";
import { endOfQueueTime, split } from "../logic/attempts";
import { count, plural } from "../logic/numbers";
import { duration } from "../logic/time";
import { Button } from "../parts/Button";
import { Sign } from "../parts/Status";

const DIFFERENCES: Record<Difference, string> = {
  "only-left": "only in the first",
  "only-right": "only in the second",
  outcome: "different outcome",
  input: "different input",
  result: "different result",
  duration: "different duration",
};

/** Whether a step may explain why the runs ended differently. Inputs and results differ in most runs. */
function explains({ difference }: ComparedStep): boolean {
  return difference !== undefined && difference !== "input" && difference !== "result";
}

/** Counts the differences by kind, the most important first. */
function summaryOf(steps: ComparedStep[]): string {
  return (["outcome", "only-left", "only-right", "duration"] as const)
    .map((kind) => [kind, steps.filter(({ difference }) => difference === kind).length] as const)
    .filter(([, many]) => many > 0)
    .map(([kind, many]) => `${count(many)} ${kind.startsWith("only") ? DIFFERENCES[kind] : `in the ${kind}`}`)
    .join(", ");
}

export function Steps({ hub, comparison }: { hub: string; comparison: Comparison }) {
  const { steps, firstDifference, more } = comparison;
  const differing = useMemo(() => steps.flatMap((step, index) => (explains(step) ? [index] : [])), [steps]);
  const [current, setCurrent] = useState(firstDifference);
  const list = useRef<HTMLOListElement>(null);
  useEffect(() => {
    if (current !== undefined) list.current?.children[current]?.scrollIntoView({ block: "center" });
  }, [current]);
  const next = differing.find((index) => index > (current ?? -1));
  const previous = differing.findLast((index) => index < (current ?? Infinity));
  if (steps.length === 0) return <p className="soft">Neither of them has scheduled any work yet.</p>;
  return (
    <section>
      <div className="section-head compare-head">
        <h2>Steps</h2>
        <span className="soft grow" role="status">
          {differing.length === 0 && "No differences in "}
          {more ? `the first ${count(steps.length)} steps` : plural(steps.length, "step")}
          {differing.length > 0 && `, with differences: ${summaryOf(steps)}`}
          {steps.some(({ difference }) => difference === "input" || difference === "result") &&
            ", not counting inputs and results"}
        </span>
        <Button
          reason={previous === undefined ? "There is no earlier difference." : undefined}
          onClick={() => setCurrent(previous)}
        >
          Previous difference
        </Button>
        <Button
          reason={next === undefined ? "There is no later difference." : undefined}
          onClick={() => setCurrent(next)}
        >
          Next difference
        </Button>
      </div>
      <div className="card">
        <div className="steps-columns" aria-hidden="true">
          <span>Step</span>
          <span className="wrap">{comparison.left.instanceId}</span>
          <span className="wrap">{comparison.right.instanceId}</span>
        </div>
        <ol className="steps" ref={list}>
          {steps.map((step, index) => (
            <Step key={index} hub={hub} step={step} comparison={comparison} isCurrent={index === current} />
          ))}
        </ol>
      </div>
      {more !== undefined && more > 0 && <p className="faint small">and {count(more)} more steps</p>}
    </section>
  );
}

interface StepProps {
  hub: string;
  step: ComparedStep;
  comparison: Comparison;
  isCurrent: boolean;
}

function Step({ hub, step, comparison, isCurrent }: StepProps) {
  const { kind, name, difference, left, right } = step;
  return (
    <li className={explains(step) ? "differs" : undefined} aria-current={isCurrent ? "step" : undefined}>
      <span className="wrap">
        <strong>{name || kind}</strong> {name && <span className="faint">{kind} </span>}
        {difference && <span className="tag">{DIFFERENCES[difference]}</span>}
      </span>
      <Run hub={hub} of={comparison.left} step={left} />
      <Run hub={hub} of={comparison.right} step={right} />
    </li>
  );
}

const COLOURS = { completed: "completed", failed: "failed", pending: "running" } as const;

/** One run of a step, with a link to its event in the history. */
function Run({ hub, of, step }: { hub: string; of: OrchestrationRow; step: Step | undefined }) {
  if (!step) return <span className="faint">–</span>;
  return (
    <span className="wrap">
      <Sign tone={COLOURS[step.outcome]} />
      <Link
        to="/hubs/$hub/orchestrations/$id"
        params={{ hub, id: of.instanceId }}
        search={{ event: step.index }}
        className={COLOURS[step.outcome]}
        data-row
      >
        {step.outcome}
      </Link>{" "}
      <span className="soft">{timeOf(step)}</span>
      {step.failure && <code className="failed run-failure">{step.failure}</code>}
    </span>
  );
}

function timeOf(step: Step): string {
  const { scheduledAt, endedAt } = step;
  if (!scheduledAt || !endedAt) return "";
  const { total, queued, ran } = split(Date.parse(scheduledAt), endOfQueueTime(step), Date.parse(endedAt));
  return queued === undefined ? duration(total) : `${duration(ran!)} executing, ${duration(queued)} queued`;
}
