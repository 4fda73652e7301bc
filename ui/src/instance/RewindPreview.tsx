/** Shows what a rewind would run again, before the user confirms it. */
import type { RewindPlan, RewoundActivity } from "../api/types";
import { count, plural } from "../logic/numbers";
import { eventNames } from "../logic/rewinds";
import { InstanceLink } from "../parts/Links";
import { Phrase } from "../parts/Prose";

const CONDITIONS = {
  always: "",
  "if-reached": "if the code reaches it",
  "if-called-again": "only if the code calls it again",
  "if-unsuccessful": "unless it has succeeded",
};
const OUTCOMES = { failed: "", succeeded: "had succeeded", unknown: "had no result" };

export function RewindPreview({ hub, plan }: { hub: string; plan: RewindPlan }) {
  const { activities, subOrchestrations, kept, more, unchecked, failedAncestor, lateEvents } = plan;
  const { messages = [], moreMessages = 0, warnings = [] } = plan;
  const listed = [...activities, ...subOrchestrations, ...messages];
  const unlisted = (more ?? 0) + moreMessages;
  const again = listed.length + unlisted;
  const verb = listed.every(({ condition = "always" }) => condition === "always") ? "will" : "can";
  return (
    <div className="stack" role="group" aria-label="What runs again">
      <p>
        <strong>{again === 0 ? "No step runs again." : `${plural(again, "step")} ${verb} run again.`}</strong>{" "}
        {kept > 0 && `${plural(kept, "result")} will be kept.`}
        {lateEvents && ` ${plural(lateEvents.kept, "late event")} will be delivered${eventNames(lateEvents)}.`}
      </p>
      {plan.rejection !== undefined && (
        <div className="note warning">
          <span>
            <strong>This rewind is rejected:</strong> {plan.rejection}.
          </span>
        </div>
      )}
      {warnings.map(({ kind, text, textParts }) => (
        <div key={kind} className="note warning">
          <span>
            <Phrase text={text} parts={textParts} />
          </span>
        </div>
      ))}
      {unchecked !== undefined && (
        <div className="note warning">Not checked, and may start again: {plural(unchecked, "sub-orchestration")}.</div>
      )}
      {failedAncestor !== undefined && (
        <div className="note">
          <span>
            <InstanceLink hub={hub} id={failedAncestor} /> also failed, and will stay failed. Rewinding it also rewinds
            this orchestration.
          </span>
        </div>
      )}
      {again > 0 && (
        <ul className="sample">
          {activities.map((one) => (
            <Again key={`${one.instanceId} ${one.taskId}`} kind="activity" one={one}>
              {one.instanceId !== undefined && <InstanceLink hub={hub} id={one.instanceId} />}
            </Again>
          ))}
          {subOrchestrations.map((one) => (
            <Again key={`${one.instanceId} ${one.taskId}`} kind="sub-orchestration" one={one}>
              <InstanceLink hub={hub} id={one.instanceId} />
              {one.startsAgain !== undefined && (
                <div>
                  <strong>Starts again from its beginning:</strong> {one.startsAgain}.
                </div>
              )}
            </Again>
          ))}
          {messages.map((one) => (
            <Again key={`${one.instanceId} ${one.taskId}`} kind={one.kind.replace("-", " ")} one={one}>
              {one.target !== undefined && <span className="mono">to {one.target}</span>}
            </Again>
          ))}
          {unlisted > 0 && <li className="faint">and {count(unlisted)} more</li>}
        </ul>
      )}
    </div>
  );
}

function Again({ kind, one, children }: { kind: string; one: RewoundActivity; children?: React.ReactNode }) {
  const notes = [
    one.call !== undefined && one.call > 1 && `call ${one.call}`,
    OUTCOMES[one.outcome ?? "failed"],
    CONDITIONS[one.condition ?? "always"],
  ];
  return (
    <li className="wrap">
      <strong>{one.name}</strong> {one.version}{" "}
      <span className="faint">{[kind, ...notes].filter(Boolean).join(", ")}</span> {children}
      {one.failure && <div className="failed">{one.failure}</div>}
    </li>
  );
}
