/** Shows what a rewind would run again, before the user confirms it. */
import type { RewindPlan, RewoundActivity } from "../api/types";
import { count, plural } from "../logic/numbers";
import { InstanceLink } from "../parts/Links";

export function RewindPreview({ hub, plan }: { hub: string; plan: RewindPlan }) {
  const { activities, subOrchestrations, kept, more, unchecked, failedAncestor, lateEvents } = plan;
  const again = activities.length + subOrchestrations.length + (more ?? 0);
  return (
    <div className="stack" role="group" aria-label="What runs again">
      <p>
        <strong>
          {again === 0
            ? "No activity or sub-orchestration runs again; a failed entity call may."
            : `${plural(again, "step")} will run again.`}
        </strong>{" "}
        {kept > 0 && `${plural(kept, "result")} will be kept.`}
        {lateEvents && lateEvents.kept > 0 && ` ${plural(lateEvents.kept, "late event")} will be delivered.`}
      </p>
      {lateEvents && lateEvents.dropped > 0 && (
        <div className="note warning">
          Dropped over the limit: {plural(lateEvents.dropped, "event")}. Resend dropped events after the rewind.
        </div>
      )}
      {subOrchestrations.some((one) => one.startsAgain !== undefined) && (
        <div className="note warning">A sub-orchestration that starts again repeats its successful steps, too.</div>
      )}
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
          {more !== undefined && more > 0 && <li className="faint">and {count(more)} more</li>}
        </ul>
      )}
    </div>
  );
}

function Again({ kind, one, children }: { kind: string; one: RewoundActivity; children?: React.ReactNode }) {
  return (
    <li className="wrap">
      <strong>{one.name}</strong> {one.version} <span className="faint">{kind}</span> {children}
      {one.failure && <div className="failed">{one.failure}</div>}
    </li>
  );
}
