/** The list of task queues, with the use of their limits. */
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { useMemo, useState } from "react";
import { queues } from "../api/queries";
import type { Queue } from "../api/types";
import { command } from "../logic/cli";
import { holdText, readRate } from "../logic/queues";
import { ChangeButton } from "../parts/Button";
import { CommandLine } from "../parts/Copy";
import { type Column, DataTable } from "../parts/DataTable";
import { Loaded } from "../parts/ErrorNote";
import { Figure } from "../parts/Figure";
import { Time } from "../parts/Time";
import { type Asked, QueueButtons, QueueDialog, toConfigure } from "../queues/Actions";
import { Instances, Unreachable, Use } from "../queues/Figures";
import { PauseDialog, PauseState, toPause, useHubPause } from "../queues/Pause";
import { QueueForm } from "../queues/QueueForm";

const route = getRouteApi("/hubs/$hub/queues");

export function QueuesPage() {
  const { hub } = route.useParams();
  const query = useQuery(queues(hub));
  const hubPause = useHubPause(hub);
  const [asked, setAsked] = useState<Asked | "new" | "pause hub">();
  const columns = useMemo(() => queueColumns(hub, setAsked), [hub]);
  const close = () => setAsked(undefined);
  return (
    <>
      <header>
        <h1>Task queues</h1>
        <span className="grow" />
        <ChangeButton
          needs={toPause(hub)}
          reason={hubPause && "The task hub is already paused."}
          onClick={() => setAsked("pause hub")}
        >
          Pause task hub…
        </ChangeButton>
        <ChangeButton needs={toConfigure(hub)} tone="primary" onClick={() => setAsked("new")}>
          New task queue…
        </ChangeButton>
      </header>
      <Loaded query={query}>
        {({ items, unreachablePartitions }) =>
          items.length === 0 ? (
            <NoQueues hub={hub} />
          ) : (
            <>
              <Unreachable partitions={unreachablePartitions} />
              <DataTable
                label="Task queues"
                narrow={[["name", "state"], "running", "waiting", "held"]}
                columns={columns}
                rows={items}
                rowKey={(queue) => queue.name}
              />
            </>
          )
        }
      </Loaded>
      {asked === "new" && <QueueForm hub={hub} taken={query.data?.items.map((it) => it.name) ?? []} onClose={close} />}
      {asked === "pause hub" && <PauseDialog hub={hub} verb="pause" onClose={close} />}
      {typeof asked === "object" && <QueueDialog hub={hub} {...asked} onClose={close} />}
    </>
  );
}

function NoQueues({ hub }: { hub: string }) {
  return (
    <div className="empty stack">
      <h2>There are no task queues yet</h2>
      <p className="soft">
        A task queue limits, prioritizes or pauses work across all workers, with no changes to your applications. For
        example, this one allows at most 20 concurrent ChargeCard activities and 100 starts per second:
      </p>
      <CommandLine
        line={command("queue set", ["payments"], { activities: "ChargeCard", concurrency: "20", rate: "100/s", hub })}
      />
    </div>
  );
}

function queueColumns(hub: string, ask: (asked: Asked) => void): Column<Queue>[] {
  return [
    {
      id: "name",
      title: "Task queue",
      value: (queue) => queue.name,
      cell: ({ name }) => (
        <Link to="/hubs/$hub/queues/$name" params={{ hub, name }} className="row-link" data-row>
          {name}
        </Link>
      ),
    },
    {
      id: "state",
      title: "State",
      value: (queue) => (queue.pause ? 1 : 0),
      cell: (queue) => <PauseState pause={queue.pause} />,
    },
    {
      id: "running",
      title: "Running",
      value: (queue) => queue.running,
      cell: (queue) => <Use used={queue.running} limit={queue.settings.concurrency} />,
    },
    {
      id: "rate",
      title: "Rate",
      value: (queue) => queue.perSecond,
      cell: (queue) => {
        const { limit, unit, seconds } = readRate(queue.settings.rate);
        // An average over five seconds says nothing about less than one item per second.
        if (limit !== undefined && limit < seconds) return `at most ${queue.settings.rate}`;
        return <Use used={queue.perSecond * seconds} limit={limit} per={`/${unit[0]}`} />;
      },
    },
    {
      id: "instances",
      title: "Instances",
      value: (queue) => queue.instances,
      cell: (queue) => <Instances used={queue.instances} limit={queue.settings.instances} />,
    },
    {
      id: "waiting",
      title: "Waiting",
      number: true,
      value: (queue) => queue.waiting,
      cell: (queue) => <Figure value={queue.waiting} />,
    },
    {
      id: "oldest",
      title: "Oldest",
      value: (queue) => queue.oldestSince,
      cell: (queue) => <Time at={queue.oldestSince} />,
    },
    {
      id: "held",
      title: "Held by",
      wide: true,
      value: (queue) => queue.heldBy,
      cell: ({ heldBy }) => {
        if (heldBy === undefined) return <span className="faint">–</span>;
        if (heldBy !== "workers") return holdText(heldBy);
        return (
          <Link to="/hubs/$hub/workers" params={{ hub }}>
            workers
          </Link>
        );
      },
    },
    {
      id: "actions",
      title: <span className="unseen">Actions</span>,
      cell: (queue) => <QueueButtons hub={hub} queue={queue} ask={ask} inRow />,
    },
  ];
}
