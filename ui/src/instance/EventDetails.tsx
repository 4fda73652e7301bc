/** Details of a history event together with its result: times, input and output. */
import type { Failure, HistoryEvent, Payload } from "../api/types";
import { attemptOf } from "../logic/attempts";
import { counterpart, describe } from "../logic/describe";
import { duration } from "../logic/time";
import { Button } from "../parts/Button";
import { FailureChain } from "../parts/FailureChain";
import { PayloadView } from "../parts/PayloadView";
import { Time } from "../parts/Time";
import { Fact } from "./InstanceFacts";
import { InstanceLink } from "../parts/Links";

interface Props {
  hub: string;
  event: HistoryEvent;
  events: HistoryEvent[];
  onClose: () => void;
}

export function EventDetails({ hub, event, events, onClose }: Props) {
  const other = counterpart(event, events);
  const [asked, answered] = other && other.index < event.index ? [other, event] : [event, other];
  const { title, subject } = describe(asked);
  const linked = "instanceId" in asked ? asked.instanceId : "entityId" in asked ? asked.entityId : undefined;
  return (
    <section className="event-details stack">
      <div className="line">
        <h2 className="grow wrap">{subject ?? title}</h2>
        <Button tone="plain" tiny onClick={onClose}>
          Close
        </Button>
      </div>
      <dl className="facts">
        <Fact name={verb(title)}>
          <Time at={asked.timestamp} millis />
        </Fact>
        {answered && <Answered asked={asked} answered={answered} />}
        {"version" in asked && asked.version && <Fact name="Version">{asked.version}</Fact>}
        {linked && (
          <Fact name="Instance">
            <InstanceLink hub={hub} id={linked} />
          </Fact>
        )}
      </dl>
      <Contents event={asked} />
      {answered && <Contents event={answered} />}
    </section>
  );
}

function Answered({ asked, answered }: { asked: HistoryEvent; answered: HistoryEvent }) {
  const isActivity = answered.type === "TaskCompleted" || answered.type === "TaskFailed";
  const attempt = attemptOf(asked.timestamp, answered);
  return (
    <>
      <Fact name={verb(describe(answered).title)}>
        <Time at={answered.timestamp} millis />
      </Fact>
      {answered.worker !== undefined && (
        <Fact name="Worker">
          <span className="wrap">{answered.worker}</span>
        </Fact>
      )}
      {attempt.queued !== undefined ? (
        <>
          <Fact name="Queue time">{duration(attempt.queued)}</Fact>
          <Fact name="Execution time">{duration(attempt.ran!)}</Fact>
        </>
      ) : (
        <Fact name={isActivity ? "Queue and execution time" : "Duration"}>{duration(attempt.total)}</Fact>
      )}
    </>
  );
}

/** Returns the last word of an event title, capitalized: `Activity scheduled` becomes `Scheduled`. */
function verb(title: string): string {
  const last = title.slice(title.lastIndexOf(" ") + 1);
  return last[0]!.toUpperCase() + last.slice(1);
}

const PAYLOADS = [
  ["input", "Input"],
  ["result", "Result"],
  ["reason", "Reason"],
] as const;

function Contents({ event }: { event: HistoryEvent }) {
  const fields = event as { input?: Payload; result?: Payload; reason?: Payload; failure?: Failure };
  return (
    <>
      {PAYLOADS.map(
        ([field, title]) =>
          fields[field] && <PayloadView key={`${event.index} ${field}`} title={title} payload={fields[field]} />,
      )}
      {fields.failure && <FailureChain failure={fields.failure} />}
    </>
  );
}
