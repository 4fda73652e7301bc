/** The overview of a task hub on one screen: its figures, its problems, its orchestrations by name, and the cluster. */
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { Play } from "lucide-react";
import { overview } from "../api/queries";
import type { Overview } from "../api/types";
import { FirstSteps } from "../list/NothingHere";
import { overviewSearch, RECENT } from "../logic/address";
import { serverNow } from "../logic/clock";
import { minutesOf } from "../logic/periods";
import { prefer, usePreference } from "../logic/preferences";
import { ClusterBar } from "../overview/ClusterBar";
import { Figures } from "../overview/Figures";
import { Names } from "../overview/Names";
import { PeriodSegments } from "../overview/PeriodSegments";
import { Problems } from "../overview/Problems";
import { Loaded } from "../parts/ErrorNote";
import { useHomeHub } from "../parts/useHomeHub";
import { useObstacle } from "../parts/useObstacle";

const route = getRouteApi("/");

export function OverviewPage() {
  const home = useHomeHub();
  const preferred = usePreference("period");
  const usual = RECENT.find(({ id }) => id === preferred) ?? RECENT[0]!;
  const { period = usual.id, hub = home } = route.useSearch();
  const style = usePreference("time");
  const navigate = route.useNavigate();
  const query = useQuery(overview(hub, period, () => minutesOf(period, serverNow(), style)));
  const mayStart = useObstacle({ right: "start", hub }) === undefined;
  return (
    <div className="fill">
      <header className="top">
        <h1 className="grow">Overview</h1>
        <PeriodSegments
          value={period}
          onChoose={(id) => {
            prefer("period", id);
            void navigate({ search: (old) => overviewSearch({ ...old, period: id }), replace: true });
          }}
        />
        {mayStart && (
          <Link to="/hubs/$hub/orchestrations" params={{ hub }} search={{ start: "new" }} className="button roomy">
            <Play />
            Start…
          </Link>
        )}
      </header>
      <div className="overview">
        <Loaded query={query}>
          {(data) =>
            isNew(data) ? (
              <FirstSteps hub={hub} />
            ) : (
              <>
                <Figures hub={hub} data={data} />
                <Problems hub={hub} data={data} />
                {data.names && data.names.length > 0 && <Names hub={hub} names={data.names} since={data.knownSince} />}
              </>
            )
          }
        </Loaded>
      </div>
      {query.data && <ClusterBar health={query.data.health} />}
    </div>
  );
}

/** Whether nothing was ever started in this task hub. The page then shows the first steps instead of empty charts. */
function isNew({ hubs, series, now }: Overview): boolean {
  return (
    hubs.every((hub) => (hub.counts?.total ?? 0) === 0 && hub.queued + hub.out === 0) &&
    now.workers === 0 &&
    series.started.every((value) => !value)
  );
}
