/** One line each on task queues, the backup and splits, with links to their pages, as far as the caller may see them. */
import { useQueries, useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { backup, cluster, every, LATER, queues, session } from "../api/queries";
import type { BackupStatus, Cluster, Queue } from "../api/types";
import { Fact } from "../instance/InstanceFacts";
import { count, plural } from "../logic/numbers";
import { has } from "../logic/rights";
import { Time } from "../parts/Time";
import { useRight } from "../parts/useObstacle";

/** Maximum number of task hubs whose task queues are read, because each needs a request. */
const HUBS_MAX = 10;

export function Operation({ hubs }: { hubs: string[] }) {
  const caller = useQuery(session).data;
  const enabled = useRight({ right: "observe" });
  const refetchInterval = every(LATER);
  const visible = hubs.filter((hub) => caller && has(caller, { right: "read", hub, or: "observe" }));
  const read = visible.slice(0, HUBS_MAX);
  const answers = useQueries({ queries: read.map((hub) => ({ ...queues(hub), refetchInterval })) });
  const saved = useQuery({ ...backup, enabled, refetchInterval }).data;
  const layout = useQuery({ ...cluster, enabled, refetchInterval }).data;
  if (read.length === 0 && !enabled) return null;
  const used = read.flatMap((hub, at) => (answers[at]?.data?.items.length ? [{ hub, ...answers[at].data }] : []));
  return (
    <section aria-label="Operation">
      <div className="section-head">
        <h2>Operation</h2>
      </div>
      <dl className="facts">
        {read.length > 0 && (
          <Fact name="Task queues">
            {used.map(({ hub, items }) => (
              <div key={hub}>
                <Link to="/hubs/$hub/queues" params={{ hub }}>
                  {queuesText(hub, items)}
                </Link>
              </div>
            ))}
            {used.length === 0 && (answers.every(({ data }) => data) ? "None" : "–")}
            {visible.length > read.length && <div className="faint">Only {HUBS_MAX} task hubs are read here.</div>}
          </Fact>
        )}
        {enabled && saved && (
          <Fact name="Backup">
            <Link to="/cluster">
              <BackupText status={saved} />
            </Link>
          </Fact>
        )}
        {enabled && layout && (
          <Fact name="Partitions">
            <Link to="/cluster">{splitsText(layout)}</Link>
          </Fact>
        )}
      </dl>
    </section>
  );
}

function queuesText(hub: string, items: Queue[]): string {
  const paused = items.filter(({ pause }) => pause).length;
  const waiting = items.reduce((sum, queue) => sum + queue.waiting, 0);
  const parts = [`${count(items.length)} in ${hub}`, paused > 0 && `${count(paused)} paused`];
  return [...parts, `${plural(waiting, "work item")} waiting`].filter(Boolean).join(", ");
}

function BackupText({ status: { url, safeUntil, error } }: { status: BackupStatus }) {
  if (url === undefined) return "No continuous backup";
  return (
    <span className={error ? "failed" : undefined}>
      {safeUntil ? (
        <>
          Safe until <Time at={safeUntil} />
        </>
      ) : (
        "No time can be restored yet"
      )}
      {error && ", and requests to the bucket fail"}
    </span>
  );
}

function splitsText({ partitions }: Cluster): string {
  const ids = partitions.filter(({ splittingInto }) => splittingInto !== undefined).map(({ id }) => id);
  const splits = ids.length === 0 ? "none is being split" : `being split: partition ${ids.join(", ")}`;
  return `${plural(partitions.length, "partition")}; ${splits}`;
}
