/** The page of one task queue: its use over time, its largest tenants and its settings. */
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { useState } from "react";
import { queues } from "../api/queries";
import type { Queue, QueueSettings } from "../api/types";
import { Fact } from "../instance/InstanceFacts";
import { count, plural } from "../logic/numbers";
import { holdText, textsOf } from "../logic/queues";
import { Crumbs } from "../parts/Crumbs";
import { Loaded } from "../parts/ErrorNote";
import { Lasted } from "../parts/Time";
import { type Asked, QueueButtons, QueueDialog } from "../queues/Actions";
import { Unreachable } from "../queues/Figures";
import { PauseState, PauseText } from "../queues/Pause";
import { FIELDS } from "../queues/QueueForm";
import { Tenants } from "../queues/Tenants";
import { UseCharts } from "../queues/UseCharts";

const route = getRouteApi("/hubs/$hub/queues/$name");

export function QueuePage() {
  const { hub, name } = route.useParams();
  // Only the list says when its numbers were read, and which partitions are missing in them.
  const query = useQuery(queues(hub));
  const queue = query.data?.items.find((it) => it.name === name.toLowerCase());
  const [asked, setAsked] = useState<Asked>();
  return (
    <>
      <header>
        <Crumbs here={name} isHeading>
          <Link to="/hubs/$hub/queues" params={{ hub }} activeOptions={{ exact: true }}>
            Task queues
          </Link>
        </Crumbs>
        {queue && <QueueButtons hub={hub} queue={queue} ask={setAsked} />}
      </header>
      {queue && <State queue={queue} />}
      <Loaded query={query}>
        {({ unreachablePartitions }) =>
          queue ? (
            <>
              {queue.pause && (
                <p className="note warning">
                  <PauseText subject="This task queue" pause={queue.pause} />
                </p>
              )}
              <Unreachable partitions={unreachablePartitions} />
              <UseCharts hub={hub} queue={queue} />
              {queue.settings.tenant && <Tenants hub={hub} queue={queue.name} />}
              <Settings settings={queue.settings} />
            </>
          ) : (
            <p className="soft">There is no task queue with this name in task hub {hub}.</p>
          )
        }
      </Loaded>
      {asked && <QueueDialog hub={hub} {...asked} onClose={() => setAsked(undefined)} />}
    </>
  );
}

function State({ queue: { pause, waiting, oldestSince, heldBy, instances, settings } }: { queue: Queue }) {
  return (
    <section className="line">
      <PauseState pause={pause} />
      <span className="soft">
        {waiting === 0 ? "No work is waiting" : plural(waiting, "work item is waiting", "work items are waiting")}
        {oldestSince && (
          <>
            , the oldest for <Lasted from={oldestSince} />
          </>
        )}
        .{heldBy && ` Held by: ${holdText(heldBy)}.`}
      </span>
      {settings.instances !== undefined && (
        <span className="soft">
          {count(instances)} of {plural(settings.instances, "instance")} in progress.
        </span>
      )}
    </section>
  );
}

function Settings({ settings }: { settings: QueueSettings }) {
  const texts = textsOf(settings);
  const given = FIELDS.filter(([setting]) => texts[setting] !== "");
  const own = Object.keys(settings.tenants ?? {}).length;
  return (
    <section>
      <div className="section-head">
        <h2>Settings</h2>
      </div>
      {given.length === 0 ? (
        <p className="soft">No limits are set.</p>
      ) : (
        <dl className="facts queue-settings">
          {given.map(([setting, label]) => (
            <Fact key={setting} name={label}>
              <span className="wrap">{texts[setting]}</span>
            </Fact>
          ))}
          {own > 0 && (
            <Fact name="Tenant overrides">
              {plural(own, "tenant")}; <code>longhaul queue tenant</code> changes them
            </Fact>
          )}
        </dl>
      )}
    </section>
  );
}
