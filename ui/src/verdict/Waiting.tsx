/** Explains why an orchestration or entity is waiting, and offers what makes it continue. */
import { Link, useNavigate } from "@tanstack/react-router";
import { Play, Plug } from "lucide-react";
import type { ReactNode } from "react";
import type { ChainLink, PhrasePart, Reason, Why } from "../api/types";
import { count, plural } from "../logic/numbers";
import { partsOf } from "../logic/phrase";
import { causeOf, headingOf } from "../logic/verdict";
import { Advice } from "../parts/Advice";
import { ChangeButton } from "../parts/Button";
import { InstanceLink, WorkerLink } from "../parts/Links";
import { Part, Phrase, type Said } from "../parts/Prose";
import { CanceledActions } from "./Canceled";
import { HeldActions, HeldAdvice, HeldEvidence } from "./Held";
import { RetryNow } from "./RetryNow";
import { Verdict } from "./Verdict";

export function Waiting({ hub, id, why }: { hub: string; id: string; why: Why }) {
  const [first, ...others] = why.reasons;
  if (!first || why.reasons.every(isUneventful)) return null;
  const last = why.chain?.at(-1);
  const cause = causeOf(first, others, last);
  const isOwn = last === undefined || cause !== last.reason;
  // The chain does not advise on a cancellation that is itself the cause.
  const link = isOwn && first.kind === "canceled" ? undefined : last;
  const advised = isOwn && cause.advice ? cause : first;
  // The server cannot tell a sleep from a wait with a deadline. It then adds the second possibility to the timer's text.
  const mayBeDeadline = cause.kind === "timer" && (isOwn ? why.summary : last.text) !== cause.text;
  const [before, name, after] = mayBeDeadline ? ["Waiting for an event or a timer"] : headingOf(cause);
  const rest = others.filter((reason) => reason.advice || !why.summary.includes(reason.text));
  const summary = (
    <p className="why-summary soft">
      <Linked hub={hub} text={why.summary} parts={why.summaryParts} reason={first} /> <FurtherError reason={first} />
    </p>
  );
  return (
    <Verdict
      label={first.kind === "ended" ? "Why it ended" : "Why it is waiting"}
      tone={
        [why.severity, cause.severity].includes("attention")
          ? "warn"
          : first.kind === "ended"
            ? "terminated"
            : "waiting"
      }
      heading={
        <>
          {before}
          {name !== undefined && <Part kind="name" text={name} />}
          {after}
        </>
      }
      evidence={cause.kind === "held" && cause.error !== undefined ? <HeldEvidence reason={cause} /> : summary}
      effect={
        cause.kind === "held" ? (
          <HeldAdvice hub={hub} reason={cause} />
        ) : link?.advice ? (
          <span className="why-advice">
            For <Part kind="name" text={link.instanceId} />:{" "}
            <Advice text={link.advice} parts={link.adviceParts} hub={hub} />
          </span>
        ) : (
          advised.advice && <Advice text={advised.advice} parts={advised.adviceParts} hub={hub} />
        )
      }
      button={<Remedy hub={hub} id={isOwn ? id : last.instanceId} reason={cause} />}
      chain={why.chain && <Chain hub={hub} links={why.chain} />}
      more={
        rest.length === 0
          ? undefined
          : {
              title: plural(rest.length, "more reason"),
              content: (
                <>
                  {rest.map((reason, place) => (
                    <p key={place}>
                      <Linked hub={hub} text={reason.text} parts={reason.textParts} reason={reason} />{" "}
                      <FurtherError reason={reason} />{" "}
                      {reason.advice && <Advice text={reason.advice} parts={reason.adviceParts} hub={hub} />}
                    </p>
                  ))}
                  {why.more && <p className="faint">and {count(why.more)} more</p>}
                </>
              ),
            }
      }
    />
  );
}

/** Whether a reason says no more than the status does. The reason of a termination is quoted. */
export function isUneventful({ kind, severity, advice, error, textParts = [] }: Reason): boolean {
  const isPlain = !advice && !error && textParts.every((part) => part.kind !== "quote");
  return (kind === "ended" || kind === "nothing-pending") && severity === "ok" && isPlain;
}

/** The error of a reason, unless its text has that already. */
function FurtherError({ reason: { error, text, textParts } }: { reason: Reason }) {
  if (error === undefined || partsOf(text, textParts).some((part) => part.text.includes(error))) return null;
  return <Part kind="quote" text={error} />;
}

/** The button that makes the instance or entity `id` continue. */
function Remedy({ hub, id, reason }: { hub: string; id: string; reason: Reason }) {
  const navigate = useNavigate();
  if (reason.kind === "held") return <HeldActions hub={hub} id={id} />;
  if (reason.kind === "canceled" && reason.severity === "attention") return <CanceledActions hub={hub} id={id} />;
  if (reason.kind === "parked" || (reason.kind === "failing" && reason.until !== undefined))
    return <RetryNow hub={hub} id={id} />;
  if (reason.kind === "suspended") {
    const ask = () =>
      void navigate({ to: "/hubs/$hub/orchestrations/$id", params: { hub, id }, search: { action: "resume" } });
    return (
      <ChangeButton needs={{ right: "manage", hub }} tone="primary" onClick={ask}>
        <Play />
        Resume…
      </ChangeButton>
    );
  }
  if (reason.kind !== "no-worker" && reason.kind !== "not-taken") return null;
  return (
    <Link to="/connect" search={{ hub }} className="button primary">
      <Plug />
      Connect a worker
    </Link>
  );
}

/** The way from this instance to the last cause, such as `order-17 → @stock@eu → order-9 → activity Pay: no worker`. */
function Chain({ hub, links }: { hub: string; links: ChainLink[] }) {
  const last = links.at(-1)!;
  const isCircle = links.findIndex(({ instanceId }) => instanceId === last.instanceId) < links.length - 1;
  // The verdict already shows the error of held work.
  const text = last.reason?.kind === "held" ? "Held" : <Phrase text={last.text} parts={last.textParts} />;
  return (
    <>
      {links.map((link, index) => (
        <li key={index} title={link.text}>
          <InstanceLink hub={hub} id={link.instanceId} />
        </li>
      ))}
      <li>
        {isCircle ? (
          <strong>They wait for each other.</strong>
        ) : last.work ? (
          <Link to="/hubs/$hub/workers" params={{ hub }}>
            {text}
          </Link>
        ) : (
          <InstanceLink hub={hub} id={last.instanceId}>
            {text}
          </InstanceLink>
        )}
      </li>
    </>
  );
}

/** A sentence in which the ids of instances and workers, and the names of task queues, are links. */
function Linked({ hub, text, parts, reason: { queue, instanceId, worker } }: Said & { hub: string; reason: Reason }) {
  const linked = (shown: ReactNode, { kind, text: name }: PhrasePart, before: PhrasePart | undefined) => {
    if (kind !== "name") return shown;
    if (name === queue && before?.text.endsWith("task queue ")) {
      return (
        <Link to="/hubs/$hub/queues/$name" params={{ hub, name }} aria-label={`task queue ${name}`}>
          {shown}
        </Link>
      );
    }
    const To = name === instanceId ? InstanceLink : name === worker?.id && WorkerLink;
    if (!To) return shown;
    return (
      <To hub={hub} id={name}>
        {shown}
      </To>
    );
  };
  return <Phrase text={text} parts={parts} around={linked} />;
}
