/** Explains why an orchestration or entity is waiting or has failed, and how to make it continue. */
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { type ReactNode, useState } from "react";
import { why } from "../api/queries";
import type { ChainLink, PhrasePart, Reason } from "../api/types";
import { plural } from "../logic/numbers";
import { partsOf, visible } from "../logic/phrase";
import { Advice } from "../parts/Advice";
import { Part, Phrase, type Said } from "../parts/Prose";

/** Number of reasons that are shown initially. */
const FIRST = 3;

export function WhyPanel({ hub, kind, id }: { hub: string; kind: "orchestrations" | "entities"; id: string }) {
  const { data } = useQuery(why(hub, kind, id));
  const [all, setAll] = useState(false);
  if (!data || data.reasons.every(isUneventful)) return null;
  const hasEnded = data.reasons[0]?.kind === "ended";
  const shown = all ? data.reasons : data.reasons.slice(0, FIRST);
  const hidden = data.reasons.length - shown.length;
  return (
    <section className={`why ${data.severity}`} aria-label={hasEnded ? "Why it failed" : "Why it is waiting"}>
      <p className="why-summary">
        <Linked hub={hub} text={data.summary} parts={data.summaryParts} reason={data.reasons[0]} />
      </p>
      <ul>
        {shown.map((reason, index) => (
          <Because key={index} hub={hub} reason={reason} said={data.summary.includes(reason.text)} />
        ))}
      </ul>
      {data.chain && data.chain.length > 1 && <Chain hub={hub} links={data.chain} />}
      {hidden > 0 && (
        <button type="button" className="quiet small" onClick={() => setAll(true)}>
          {plural(hidden, "more reason")}
        </button>
      )}
      {all && data.more && <p className="faint small">and {data.more} more</p>}
    </section>
  );
}

/** Whether a reason says no more than the status does. */
function isUneventful({ kind, severity, advice, error }: Reason): boolean {
  return (kind === "ended" || kind === "nothing-pending") && severity === "ok" && !advice && !error;
}

/** The way from this instance to the last cause, such as `order-17 → @stock@eu → order-9 → activity Pay: no worker`. */
function Chain({ hub, links }: { hub: string; links: ChainLink[] }) {
  const last = links.at(-1)!;
  const isCircle = links.findIndex(({ instanceId }) => instanceId === last.instanceId) < links.length - 1;
  return (
    <>
      <ol className="chain" aria-label="Chain of causes">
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
              <Phrase text={last.text} parts={last.textParts} />
            </Link>
          ) : (
            <Link
              to={last.kind === "entity" ? "/hubs/$hub/entities/$id" : "/hubs/$hub/orchestrations/$id"}
              params={{ hub, id: last.instanceId }}
            >
              <Phrase text={last.text} parts={last.textParts} />
            </Link>
          )}
        </li>
      </ol>
      {last.advice && (
        <p className="why-advice">
          For <Part kind="name" text={last.instanceId} />:{" "}
          <Advice text={last.advice} parts={last.adviceParts} hub={hub} />
        </p>
      )}
    </>
  );
}

/** One reason with its advice. The text is omitted if it is already in the summary. */
function Because({ hub, reason, said }: { hub: string; reason: Reason; said: boolean }) {
  const isInText = (error: string) => partsOf(reason.text, reason.textParts).some(({ text }) => text.includes(error));
  const error = reason.error !== undefined && !isInText(reason.error) && reason.error;
  if (said && !reason.advice && !error) return null;
  return (
    <li>
      {!said && <Linked hub={hub} text={reason.text} parts={reason.textParts} reason={reason} />}
      {error && <Part kind="quote" text={error} />}
      {reason.advice && (
        <strong>
          <Advice text={reason.advice} parts={reason.adviceParts} hub={hub} />
        </strong>
      )}
    </li>
  );
}

/** A sentence in which the ids of instances and workers, and the names of task queues, are links. */
function Linked({ hub, text, parts, reason }: Said & { hub: string; reason: Reason | undefined }) {
  const { queue, instanceId, worker } = reason ?? {};
  const linked = (shown: ReactNode, { kind, text: name }: PhrasePart, before: PhrasePart | undefined) => {
    if (kind !== "name") return shown;
    if (name === queue && before?.text.endsWith("task queue ")) {
      return (
        <Link to="/hubs/$hub/queues/$name" params={{ hub, name }} aria-label={`task queue ${name}`}>
          {shown}
        </Link>
      );
    }
    if (name === instanceId) {
      return (
        <InstanceLink hub={hub} id={name}>
          {shown}
        </InstanceLink>
      );
    }
    if (name !== worker?.id) return shown;
    return (
      <Link to="/hubs/$hub/workers" params={{ hub }} className="mono">
        {shown}
      </Link>
    );
  };
  return (
    <span>
      <Phrase text={text} parts={parts} around={linked} />
    </span>
  );
}

/** Links to an orchestration or an entity. Only ids of entities begin with `@`. */
export function InstanceLink({ hub, id, children }: { hub: string; id: string; children?: ReactNode }) {
  const to = id.startsWith("@") ? "/hubs/$hub/entities/$id" : "/hubs/$hub/orchestrations/$id";
  return (
    <Link to={to} params={{ hub, id }} className="mono wrap">
      {children ?? <bdi>{visible(id, "name")}</bdi>}
    </Link>
  );
}
