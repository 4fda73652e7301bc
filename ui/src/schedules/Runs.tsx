/** The last runs of a schedule, and its next one. */
import { Link } from "@tanstack/react-router";
import type { Schedule } from "../api/types";
import { Hint } from "../parts/Button";
import { Sign, toneOf } from "../parts/Status";
import { Time } from "../parts/Time";
import { useNow } from "../parts/useNow";

/** Returns how many of the last runs have failed in a row. Those that have not ended do not count. */
export function failuresInRow({ runs = [] }: Schedule): number {
  const ended = runs.filter(({ completedAt }) => completedAt !== undefined);
  const good = ended.findIndex(({ status }) => status !== "Failed");
  return good < 0 ? ended.length : good;
}

/** The status, and whether its runs fail. */
export function ScheduleState({ schedule }: { schedule: Schedule }) {
  const failures = failuresInRow(schedule);
  const isActive = schedule.status === "Active";
  const tone = !isActive ? "suspended" : failures > 0 ? "failed" : "running";
  return (
    <span className="pill" data-tone={tone}>
      <Sign tone={tone} />
      {schedule.external ? "Stored externally" : schedule.status}
      {failures > 0 && (failures === 1 ? ", last run failed" : `, last ${failures} failed`)}
    </span>
  );
}

export function RunSigns({ hub, schedule: { runs = [] } }: { hub: string; schedule: Schedule }) {
  if (runs.length === 0) return <span className="faint">none</span>;
  return (
    <span className="runs">
      {runs.slice(0, 10).map(({ instanceId: id, status }) => (
        <Link
          key={id}
          to="/hubs/$hub/orchestrations/$id"
          params={{ hub, id }}
          title={`${id}: ${status}`}
          aria-label={`${id}: ${status}`}
        >
          <Sign tone={toneOf(status)} />
        </Link>
      ))}
    </span>
  );
}

/** Delay after which a due run is shown as late, in milliseconds. Workers may need a few seconds to start it. */
const LATE = 10_000;

export function Next({ at }: { at: string | undefined }) {
  const late = useNow(at !== undefined) - Date.parse(at ?? "") > LATE;
  if (!late) return <Time at={at} />;
  return (
    <Hint text="This run is late. Check that a worker with scheduled tasks is connected.">
      <span className="failed" tabIndex={0} role="note">
        due <Time at={at} />
      </span>
    </Hint>
  );
}
