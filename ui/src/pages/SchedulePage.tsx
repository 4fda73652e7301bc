/** The page of one schedule: its settings, its next times and its runs. */
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { useMemo, useState } from "react";
import { schedule as scheduleQuery } from "../api/queries";
import type { OrchestrationRow, Schedule } from "../api/types";
import { Fact } from "../instance/InstanceFacts";
import { interval } from "../logic/time";
import { Crumbs } from "../parts/Crumbs";
import { type Column, DataTable } from "../parts/DataTable";
import { Loaded } from "../parts/ErrorNote";
import { InstanceLink } from "../parts/Links";
import { PayloadView } from "../parts/PayloadView";
import { Status } from "../parts/Status";
import { Lasted, Time } from "../parts/Time";
import { type Asked, ScheduleButtons, ScheduleDialog } from "../schedules/Actions";
import { Next, ScheduleState } from "../schedules/Runs";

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
  const { orchestration, intervalSeconds, nextRunAt, startAt, endAt, entityId } = schedule;
  const later = [1, 2].map((runs) => Date.parse(nextRunAt ?? "") + runs * intervalSeconds * 1_000);
  const due = later.filter((at) => at <= (endAt === undefined ? Infinity : Date.parse(endAt)));
  return (
    <dl className="facts">
      <Fact name="Status">
        <ScheduleState schedule={schedule} />
      </Fact>
      <Fact name="Orchestration">
        <span className="wrap">{orchestration}</span>
      </Fact>
      <Fact name="Interval">{interval(intervalSeconds)}</Fact>
      <Fact name="Next runs">
        <Next at={nextRunAt} />
        {due.map((at) => (
          <div key={at} className="soft">
            <Time at={new Date(at).toISOString()} />
          </div>
        ))}
      </Fact>
      {startAt && (
        <Fact name="First run">
          <Time at={startAt} />
        </Fact>
      )}
      {endAt && (
        <Fact name="End">
          <Time at={endAt} />
        </Fact>
      )}
      <Fact name="Entity">
        <InstanceLink hub={hub} id={entityId} />
      </Fact>
    </dl>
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
