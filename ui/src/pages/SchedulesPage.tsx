/** The list of cron schedules and interval schedules. */
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { Plus } from "lucide-react";
import { useMemo, useState } from "react";
import { schedules } from "../api/queries";
import type { Schedule } from "../api/types";
import { addressOf, statusOf } from "../logic/schedules";
import { interval } from "../logic/time";
import { Button, ChangeButton } from "../parts/Button";
import { type Column, DataTable } from "../parts/DataTable";
import { Loaded } from "../parts/ErrorNote";
import { type Asked, ScheduleButtons, ScheduleDialog } from "../schedules/Actions";
import { failuresInRow, Next, RunSigns, ScheduleState } from "../schedules/Runs";
import { ScheduleForm } from "../schedules/ScheduleForm";

const route = getRouteApi("/hubs/$hub/schedules");

export function SchedulesPage() {
  const { hub } = route.useParams();
  const { cursor } = route.useSearch();
  const navigate = route.useNavigate();
  const show = (cursor?: string) => void navigate({ search: cursor ? { cursor } : {} });
  const query = useQuery(schedules(hub, cursor));
  const [asked, setAsked] = useState<Asked>();
  const [creating, setCreating] = useState(false);
  // A schedule is not listed until a worker has created it.
  const [queued, setQueued] = useState<string>();
  if (query.data?.items.some(({ id }) => id === queued)) setQueued(undefined);
  const columns = useMemo(() => scheduleColumns(hub, setAsked), [hub]);
  return (
    <>
      <header>
        <h1 className="grow">Schedules</h1>
        <ChangeButton needs={{ right: "manage", hub }} onClick={() => setCreating(true)}>
          <Plus />
          New schedule…
        </ChangeButton>
      </header>
      {queued !== undefined && (
        <p className="note wrap" role="status">
          The schedule {queued} will appear once a worker has created it.
        </p>
      )}
      <Loaded query={query}>
        {({ items, next }) =>
          items.length === 0 && !next ? (
            <p className="empty soft">
              There are no schedules yet. Create one to start an orchestration at regular times, in any SDK.
            </p>
          ) : (
            <>
              <DataTable
                label="Schedules"
                narrow={[["id", "status"], "when", "next"]}
                columns={columns}
                rows={items}
                rowKey={(schedule) => schedule.entityId}
              />
              {(next || cursor) && (
                <div className="pager">
                  <span className="grow" />
                  {cursor && <Button onClick={() => show()}>First page</Button>}
                  {next && <Button onClick={() => show(next)}>Next</Button>}
                </div>
              )}
            </>
          )
        }
      </Loaded>
      {creating && <ScheduleForm hub={hub} onQueued={setQueued} onClose={() => setCreating(false)} />}
      {asked && <ScheduleDialog hub={hub} {...asked} onClose={() => setAsked(undefined)} />}
    </>
  );
}

function scheduleColumns(hub: string, ask: (asked: Asked) => void): Column<Schedule>[] {
  return [
    {
      id: "id",
      title: "Schedule",
      value: (schedule) => schedule.id,
      cell: (schedule) => (
        <Link to="/hubs/$hub/schedules/$id" params={{ hub, id: addressOf(schedule) }} className="row-link" data-row>
          {schedule.id}
        </Link>
      ),
    },
    {
      id: "status",
      title: "Status",
      value: (schedule) => `${statusOf(schedule)} ${failuresInRow(schedule)}`,
      cell: (schedule) => <ScheduleState schedule={schedule} />,
    },
    {
      id: "starts",
      title: "Orchestration",
      value: (schedule) => schedule.orchestration,
      cell: (schedule) => schedule.orchestration,
    },
    {
      id: "when",
      title: "When",
      wide: true,
      value: ({ cron, intervalSeconds }) => cron?.expression ?? String(intervalSeconds).padStart(12, "0"),
      cell: ({ cron, external, intervalSeconds }) =>
        cron ? (
          <>
            <code>{cron.expression}</code> <span className="soft">{cron.timeZone}</span>
          </>
        ) : external ? (
          "–"
        ) : (
          interval(intervalSeconds)
        ),
    },
    {
      id: "runs",
      title: "Last runs",
      className: "uncut",
      cell: (schedule) => <RunSigns hub={hub} schedule={schedule} />,
    },
    {
      id: "next",
      title: "Next run",
      value: (schedule) => schedule.nextRunAt,
      cell: (schedule) => <Next schedule={schedule} />,
    },
    {
      id: "actions",
      title: <span className="unseen">Actions</span>,
      className: "uncut",
      cell: (schedule) => <ScheduleButtons hub={hub} schedule={schedule} ask={ask} tiny />,
    },
  ];
}
