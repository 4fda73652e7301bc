/** The problems of a task hub, each with its evidence, its number, an advice and a button. */
import { Link } from "@tanstack/react-router";
import { ArrowRight, Play, Plug, Rewind, RotateCw } from "lucide-react";
import { type ReactNode, useState } from "react";
import type { AttentionGroup, BatchAction, Overview } from "../api/types";
import { BulkDialog, type Which } from "../list/BulkDialog";
import { count, plural } from "../logic/numbers";
import { asHeading, partsOf } from "../logic/phrase";
import { otherFailures, type Problem, problemsOf } from "../logic/problems";
import { Advice } from "../parts/Advice";
import { ChangeButton } from "../parts/Button";
import { ListLink } from "../parts/Count";
import { Part, Phrase, Prose } from "../parts/Prose";
import { Sign } from "../parts/Status";
import { Lasted, Time } from "../parts/Time";
import { useRight } from "../parts/useObstacle";
import { OtherFailures, Uncounted } from "./ProblemNotes";
import { RaiseLimit } from "./RaiseLimit";
import { useFailures } from "./useFailures";

/** Number of problems that are shown initially. */
const FIRST = 5;

type Ask = (action: BatchAction, q: string) => void;

export function Problems({ hub, data }: { hub: string; data: Overview }) {
  const [all, setAll] = useState(false);
  const [asked, setAsked] = useState<{ action: BatchAction; which: Which }>();
  const { causes, failing, counted, isLoading, isUnreadable } = useFailures(hub, data);
  const evidence = { ...data, causes, failing };
  const problems = problemsOf(evidence, hub);
  const asOf = counted && Date.parse(counted.asOf) > Date.parse(data.asOf) ? counted.asOf : data.asOf;
  const ask: Ask = (action, q) => setAsked({ action, which: { q, root: false, asOf } });
  const doubts = [
    !useRight({ right: "read", hub, or: "observe" }) && "Viewing instance problems requires the “read” permission.",
    isLoading && "Looking for failed instances…",
    isUnreadable && "The causes of failures could not be read.",
    !data.attention?.complete && "Not all orchestrations have been checked yet.",
  ].filter(Boolean);
  return (
    <section className="card problems" aria-label="Problems">
      <header>
        <h2>Problems</h2>
        {problems.length > 0 && <span className="count">{problems.length}</span>}
        <span className="faint small grow roomy">
          Unrepaired failures of any age, and work that will probably not finish without intervention
        </span>
        {problems.length > FIRST && (
          <button type="button" className="json-more small" aria-expanded={all} onClick={() => setAll(!all)}>
            {all ? "Show fewer" : `Show all ${problems.length}`}
          </button>
        )}
      </header>
      <ul>
        {problems.slice(0, all ? undefined : FIRST).map((problem) => (
          <Row key={problem.key} {...describe(problem, hub, ask)} />
        ))}
      </ul>
      {(problems.length === 0 || doubts.length > 0) && (
        <p className="soft">{doubts.join(" ") || "There are no failed runs, and nothing needs attention."}</p>
      )}
      {counted && <Uncounted hub={hub} counted={counted} />}
      <OtherFailures hub={hub} failing={otherFailures(evidence)} />
      {asked && <BulkDialog hub={hub} {...asked} onClose={() => setAsked(undefined)} />}
    </section>
  );
}

interface Parts {
  tone: "failed" | "warn";
  heading: ReactNode;
  error?: string | undefined;
  number?: ReactNode;
  time?: ReactNode;
  advice: ReactNode;
  button: ReactNode;
}

function Row({ tone, heading, error, number, time, advice, button }: Parts) {
  return (
    <li className="problem">
      <span className="tile" data-tone={tone}>
        <Sign tone={tone} label={tone === "failed" ? "Failed" : "Needs attention"} />
      </span>
      <div>
        <h3>{heading}</h3>
        {error !== undefined && (
          <p className="clip soft small">
            <code>{error}</code>
          </p>
        )}
      </div>
      <div>
        {number}
        <p className="faint small">{time}</p>
      </div>
      <p className="remedy soft small">{advice}</p>
      {button}
    </li>
  );
}

function describe(problem: Problem, hub: string, ask: Ask): Parts {
  const instance = (id: string, text: ReactNode, className?: string) => (
    <Link
      to={id.startsWith("@") ? "/hubs/$hub/entities/$id" : "/hubs/$hub/orchestrations/$id"}
      params={{ hub, id }}
      className={className}
      data-row={!className || undefined}
    >
      {text}
    </Link>
  );
  const open = (id: string | undefined) =>
    id !== undefined &&
    instance(
      id,
      <>
        <ArrowRight />
        Open
      </>,
      "button",
    );
  const list = (q: string, many: number) => (
    <ListLink hub={hub} search={{ q }}>
      {plural(many, "instance")}
    </ListLink>
  );
  switch (problem.kind) {
    case "failed": {
      const { orchestrations, step, cause, count: many, last, instanceId } = problem.cause;
      const q = `status:failed ${problem.cause.q}`;
      return {
        tone: "failed",
        heading: instance(
          instanceId,
          <>
            <Part kind="name" text={orchestrations[0] ?? ""} />
            {orchestrations.length > 1 && ` and ${orchestrations.length - 1} more`} failed
            {step !== undefined && " in "}
            {step !== undefined && <Part kind="name" text={step} />}
          </>,
        ),
        error: cause,
        number: list(q, many),
        time: <Time at={last} />,
        advice: `Fix the error, then rewind ${many === 1 ? "it" : "them"}.`,
        button: (
          <ChangeButton needs={{ right: "manage", hub }} onClick={() => ask("rewind", q)}>
            <Rewind />
            {many === 1 ? "Rewind…" : `Rewind ${count(many)}…`}
          </ChangeButton>
        ),
      };
    }
    case "entity": {
      const { name, count: many, dropped, last, lastInstance, lastMessage } = problem.failing;
      const heading = (
        <>
          <Part kind="name" text={name} />{" "}
          {dropped ? `dropped ${plural(dropped, "signal")}` : `failed in ${plural(many, "operation")}`}
        </>
      );
      const isTooLarge = dropped !== undefined && /limit/.test(lastMessage ?? "");
      return {
        tone: "failed",
        heading: lastInstance === undefined ? heading : instance(lastInstance, heading),
        error: lastMessage,
        time: <Time at={last} />,
        advice: `${isTooLarge ? "Raise the limit" : "Fix the error"}, then send the ${dropped ? "signals" : "operations"} again.`,
        button: isTooLarge ? <RaiseLimit hub={hub} /> : open(lastInstance),
      };
    }
    case "attention": {
      const { group, error } = problem;
      const heading = <Phrase text={group.text} parts={asHeading(partsOf(group.text, group.textParts))} />;
      return {
        tone: "warn",
        heading: group.instanceId ? instance(group.instanceId, heading) : heading,
        error,
        number: list(group.q, group.count),
        time: (
          <>
            for <Lasted from={group.since} />
          </>
        ),
        advice: <Advice text={group.remedy} parts={group.remedyParts} hub={hub} />,
        button: remedyOf(group, hub, ask) ?? open(group.instanceId || undefined),
      };
    }
    case "finding": {
      const { what, whatParts, advice, adviceParts } = problem.finding;
      return {
        tone: "warn",
        heading: <Prose text={what} parts={whatParts} />,
        advice: <Advice text={advice} parts={adviceParts} hub={hub} />,
        button: (
          <Link
            to={/queue|limit|paus/.test(problem.finding.kind) ? "/hubs/$hub/queues" : "/hubs/$hub/workers"}
            params={{ hub }}
            className="button"
          >
            <ArrowRight />
            Open
          </Link>
        ),
      };
    }
  }
}

function remedyOf({ reason, q }: AttentionGroup, hub: string, ask: Ask): ReactNode {
  if (reason === "no-worker") {
    return (
      <Link to="/connect" search={{ hub }} className="button">
        <Plug />
        Connect
      </Link>
    );
  }
  if (reason !== "retrying" && reason !== "parked" && reason !== "suspended") return undefined;
  const resumes = reason === "suspended";
  return (
    <ChangeButton needs={{ right: "manage", hub }} onClick={() => ask(resumes ? "resume" : "retry", q)}>
      {resumes ? <Play /> : <RotateCw />}
      {resumes ? "Resume…" : "Retry now…"}
    </ChangeButton>
  );
}
