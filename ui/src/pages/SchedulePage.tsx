/** The page of one schedule: its problems, settings, next times and runs. */
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { useMemo, useState } from "react";
import { schedule as scheduleQuery } from "../api/queries";
import type { CronSchedule, OrchestrationRow, Schedule, ScheduleGap } from "../api/types";
import { Fact } from "../instance/InstanceFacts";
import { inTimeZone, isCritical } from "../logic/schedules";
import { writeTags } from "../logic/tags";
import { duration, interval } from "../logic/time";
import { Crumbs } from "../parts/Crumbs";
import { type Column, DataTable } from "../parts/DataTable";
import { Loaded } from "../parts/ErrorNote";
import { Findings } from "../parts/Findings";
import { InstanceLink } from "../parts/Links";
import { PayloadView } from "../parts/PayloadView";
import { Status } from "../parts/Status";
import { Lasted, Time } from "../parts/Time";
import { type Asked, ScheduleButtons, ScheduleDialog } from "../schedules/Actions";
import { Next, ScheduleState, Upcoming } from "../schedules/Runs";

const route = getRouteApi("/hubs/$hub/schedules/$id");

export function SchedulePage() {
  const { hub, id } = route.useParams();
  const query = useQuery(scheduleQuery(hub, id));
  const [asked, setAsked] = useState<Asked>();
  const columns = useMemo(() => runColumns(hub), [hub]);
  return (
    <>
      <header>
        <Crumbs here={id} isHeading>
          <Link to="/hubs/$hub/schedules" params={{ hub }} activeOptions={{ exact: true }}>
            Schedules
          </Link>
        </Crumbs>
        {query.data && <ScheduleButtons hub={hub} schedule={query.data} ask={setAsked} />}
      </header>
      {query.data?.problems && (
        <Findings
          findings={query.data.problems.map((problem) => ({
            ...problem,
            severity: isCritical(problem.kind) ? "critical" : "warning",
            hub,
          }))}
        />
      )}
      <Loaded query={query}>
        {(schedule) => (
          <div className="instance">
            {schedule.runs?.length ? (
              <DataTable
                label="Runs"
                narrow={["status", ["created", "cause"], "took"]}
                columns={columns}
                rows={schedule.runs}
                rowKey={(run) => run.instanceId}
              />
            ) : (
              <p className="soft">It has no runs yet, or they were purged.</p>
            )}
            {schedule.external ? (
              <p className="note">This schedule is in the worker’s large payload store, which Longhaul cannot read.</p>
            ) : (
              <div className="stack">
                <Settings hub={hub} schedule={schedule} />
                <PayloadView title="Input" payload={schedule.orchestrationInput} />
              </div>
            )}
          </div>
        )}
      </Loaded>
      {asked && <ScheduleDialog hub={hub} {...asked} onClose={() => setAsked(undefined)} />}
    </>
  );
}

function Settings({ hub, schedule }: { hub: string; schedule: Schedule }) {
  const { orchestration, version, tags, cron, intervalSeconds, startAt, endAt, entityId } = schedule;
  return (
    <dl className="facts">
      <Fact name="Status">
        <ScheduleState schedule={schedule} />
      </Fact>
      <Fact name="Orchestration">
        <span className="wrap">{orchestration}</span>
      </Fact>
      {version && (
        <Fact name="Version">
          <span className="wrap">{version}</span>
        </Fact>
      )}
      {tags && (
        <Fact name="Tags">
          <span className="wrap">{writeTags(tags)}</span>
        </Fact>
      )}
      {cron ? <CronSettings cron={cron} /> : <Fact name="Interval">{interval(intervalSeconds)}</Fact>}
      <Fact name="Next runs">
        <Next schedule={schedule} />
        {cron ? <Upcoming times={cron.upcomingLocal} short /> : <LaterRuns schedule={schedule} />}
      </Fact>
      {!!cron?.queued && <Fact name="Queued">{cron.queued === 1 ? "1 run" : `${cron.queued} runs`}</Fact>}
      {cron && <Gaps name="Skipped" kind="runsSkipped" total={cron.skipped} cron={cron} />}
      {cron && <Gaps name="Missed" kind="runsMissed" total={cron.missed} cron={cron} />}
      {startAt && (
        <Fact name={cron ? "Start" : "First run"}>
          <Time at={startAt} />
        </Fact>
      )}
      {endAt && (
        <Fact name="End">
          <Time at={endAt} />
        </Fact>
      )}
      {!cron && (
        <Fact name="Entity">
          <InstanceLink hub={hub} id={entityId} />
        </Fact>
      )}
    </dl>
  );
}

function CronSettings({ cron }: { cron: CronSchedule }) {
  return (
    <>
      <Fact name="Cron">
        <code className="wrap">{cron.expression}</code>
        <div className="soft wrap">{cron.description}</div>
      </Fact>
      <Fact name="Time zone">{cron.timeZone}</Fact>
      <Fact name="Overlap">{{ queue: "Queue", skip: "Skip", allow: "Allow" }[cron.overlap]}</Fact>
      <Fact name="Catch-up">{cron.catchUpSeconds > 0 ? duration(cron.catchUpSeconds * 1_000) : "None"}</Fact>
    </>
  );
}

/** The two runs of an interval schedule that follow the next one. */
function LaterRuns({ schedule: { nextRunAt, intervalSeconds, endAt } }: { schedule: Schedule }) {
  const later = [1, 2].map((runs) => Date.parse(nextRunAt ?? "") + runs * intervalSeconds * 1_000);
  const due = later.filter((at) => at <= (endAt === undefined ? Infinity : Date.parse(endAt)));
  return due.map((at) => (
    <div key={at} className="soft">
      <Time at={new Date(at).toISOString()} />
    </div>
  ));
}

/** How many runs were skipped or missed, and the most recent ranges of them. */
function Gaps({
  name,
  kind,
  total,
  cron,
}: {
  name: string;
  kind: ScheduleGap["kind"];
  total: number;
  cron: CronSchedule;
}) {
  if (total === 0) return null;
  const time = (at: string) => inTimeZone(at, cron.timeZone);
  return (
    <Fact name={name}>
      {total === 1 ? "1 run" : `${total} runs in total`}
      {cron.gaps
        .filter((gap) => gap.kind === kind)
        .map(({ first, last, count, reason }) => (
          <div key={first} className="soft wrap">
            {count === 1 ? `1 at ${time(first)}` : `${count} from ${time(first)} to ${time(last)}`}: {reason}
          </div>
        ))}
    </Fact>
  );
}

const runColumns = (hub: string): Column<OrchestrationRow>[] => [
  { id: "status", title: "Status", cell: ({ status }) => <Status status={status} /> },
  {
    id: "created",
    title: "Started",
    cell: ({ instanceId: id, createdAt }) => (
      <Link to="/hubs/$hub/orchestrations/$id" params={{ hub, id }} title={id} data-row>
        <Time at={createdAt} />
      </Link>
    ),
  },
  { id: "took", title: "Took", number: true, cell: (run) => <Lasted from={run.createdAt} to={run.completedAt} /> },
  { id: "cause", title: "Error", wide: true, cell: ({ cause }) => cause && <code className="failed">{cause}</code> },
];
