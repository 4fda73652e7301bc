/** Explains why an orchestration or entity is waiting or has failed, and how to make it continue. */
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { type ReactNode, useState } from "react";
import { why } from "../api/queries";
import type { ChainLink, Reason } from "../api/types";
import { plural } from "../logic/numbers";
import { Advice } from "../parts/Advice";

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
        <Said hub={hub} text={data.summary} reason={data.reasons[0]} />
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
            {last.text}
          </Link>
        ) : (
          <Link
            to={last.kind === "entity" ? "/hubs/$hub/entities/$id" : "/hubs/$hub/orchestrations/$id"}
            params={{ hub, id: last.instanceId }}
          >
            {last.text}
          </Link>
        )}
      </li>
    </ol>
  );
}

/** One reason with its advice. The text is omitted if it is already in the summary. */
function Because({ hub, reason, said }: { hub: string; reason: Reason; said: boolean }) {
  const error = reason.error !== undefined && !reason.text.includes(reason.error) && reason.error;
  if (said && !reason.advice && !error) return null;
  return (
    <li>
      {!said && <Said hub={hub} text={reason.text} reason={reason} />}
      {error && <span>{error}</span>}
      {reason.advice && (
        <strong>
          <Advice text={reason.advice} hub={hub} />
        </strong>
      )}
    </li>
  );
}

/** A sentence in which the ids of instances and workers, and the names of task queues, are links. */
function Said({ hub, text, reason }: { hub: string; text: string; reason: Reason | undefined }) {
  const { queue, instanceId, worker } = reason ?? {};
  const queueWords = `task queue ${queue}`;
  if (queue && text.includes(queueWords)) {
    const link = (
      <Link to="/hubs/$hub/queues/$name" params={{ hub, name: queue }}>
        {queueWords}
      </Link>
    );
    return <Split text={text} at={queueWords} link={link} />;
  }
  if (instanceId && text.includes(instanceId)) {
    return <Split text={text} at={instanceId} link={<InstanceLink hub={hub} id={instanceId} />} />;
  }
  if (worker && text.includes(worker.id)) {
    const link = (
      <Link to="/hubs/$hub/workers" params={{ hub }} className="mono">
        {worker.id}
      </Link>
    );
    return <Split text={text} at={worker.id} link={link} />;
  }
  return <span>{text}</span>;
}

function Split({ text, at, link }: { text: string; at: string; link: ReactNode }) {
  const begin = text.indexOf(at);
  return (
    <span>
      {text.slice(0, begin)}
      {link}
      {text.slice(begin + at.length)}
    </span>
  );
}

/** Links to an orchestration or an entity. Only ids of entities begin with `@`. */
export function InstanceLink({ hub, id }: { hub: string; id: string }) {
  const to = id.startsWith("@") ? "/hubs/$hub/entities/$id" : "/hubs/$hub/orchestrations/$id";
  return (
    <Link to={to} params={{ hub, id }} className="mono wrap">
      {id}
    </Link>
  );
}
