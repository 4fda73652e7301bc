/** The status of a schedule, its last runs and its next ones. */
import { Link } from "@tanstack/react-router";
import type { Schedule } from "../api/types";
import { isCritical, statusOf, withOffset } from "../logic/schedules";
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

/** The status or the most serious problem, whether the runs fail, and the last change that is still queued. */
export function ScheduleState({ schedule }: { schedule: Schedule }) {
  const failures = failuresInRow(schedule);
  const status = statusOf(schedule);
  const queued = schedule.queuedChanges?.at(-1);
  const problem = schedule.problems?.[0];
  const isIdle = schedule.status !== "Active" || status === "Ended";
  const isFailing = failures > 0 || (problem && isCritical(problem.kind));
  const tone = isIdle ? "suspended" : isFailing ? "failed" : problem ? "warn" : "running";
  return (
    <span className="pill" data-tone={tone} title={problem?.what}>
      <Sign tone={tone} />
      {status}
      {failures > 0 && (failures === 1 ? ", last run failed" : `, last ${failures} failed`)}
      {queued && `, ${queued} queued`}
    </span>
  );
}

/** Run times in the time zone of a cron schedule. With `short`, only the tooltip has the UTC offset. */
export function Upcoming({ times, short = false }: { times: string[]; short?: boolean }) {
  return times.map((at) => {
    const text = withOffset(at);
    return (
      <div key={at} className="soft">
        <time dateTime={at} title={text}>
          {short ? text.replace(/( UTC|[+-]\d\d:\d\d)$/, "") : text}
        </time>
      </div>
    );
  });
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

export function Next({ schedule: { nextRunAt: at, status, problems = [] } }: { schedule: Schedule }) {
  const late = useNow(at !== undefined) - Date.parse(at ?? "") > LATE;
  if (!late || status !== "Active") return <Time at={at} />;
  return (
    <Hint
      text={problems[0] ? "This run is late. The schedule’s page shows the cause and the fix." : "This run is late."}
    >
      <span className="failed" tabIndex={0} role="note">
        due <Time at={at} />
      </span>
    </Hint>
  );
}
