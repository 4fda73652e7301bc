/** The overview of all task hubs: problems, instances that need attention, throughput, latency, failures and names. */
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { useMemo } from "react";
import { overview } from "../api/queries";
import type { Cause, FailingName, HubSummary, Overview } from "../api/types";
import { AttentionGroups, attentionText } from "../list/Attention";
import { causeColumns } from "../list/Causes";
import { countColumn } from "../list/hubColumns";
import { FirstSteps } from "../list/NothingHere";
import { overviewSearch, RECENT } from "../logic/address";
import { causeTerm } from "../logic/causes";
import { serverNow } from "../logic/clock";
import { ANY_ATTENTION } from "../logic/filter";
import { compact, count, latency } from "../logic/numbers";
import { minutesOf } from "../logic/periods";
import { usePreference } from "../logic/preferences";
import { absolute, type TimeStyle, zoneSuffix } from "../logic/time";
import { Names } from "../overview/Names";
import { Operation } from "../overview/Operation";
import { Chart, type Line } from "../parts/Chart";
import { ListLink } from "../parts/Count";
import { type Column, DataTable } from "../parts/DataTable";
import { Loaded } from "../parts/ErrorNote";
import { Figure } from "../parts/Figure";
import { Findings } from "../parts/Findings";
import { PeriodChoice } from "../parts/PeriodChoice";
import { Lasted, Time } from "../parts/Time";
import { useHomeHub } from "../parts/useHomeHub";

const route = getRouteApi("/");

export function OverviewPage() {
  const { period = RECENT[0]!.id } = route.useSearch();
  const style = usePreference("time");
  const home = useHomeHub();
  const navigate = route.useNavigate();
  const query = useQuery(overview(period, () => minutesOf(period, serverNow(), style)));
  return (
    <>
      <header>
        <h1>Overview</h1>
        <span className="grow" />
        <PeriodChoice
          label="Period"
          periods={RECENT}
          value={RECENT.find(({ id }) => id === period)}
          onChoose={(id) => void navigate({ search: overviewSearch({ period: id }), replace: true })}
        />
      </header>
      <Loaded query={query}>
        {(data) => (isNew(data) ? <FirstSteps hub={data.hubs[0]?.name ?? home} /> : <Figures data={data} />)}
      </Loaded>
    </>
  );
}

/** Whether nothing was ever started on this server. The page then shows the first steps instead of empty charts. */
function isNew({ hubs, series, now }: Overview): boolean {
  return (
    hubs.every((hub) => (hub.counts?.total ?? 0) === 0 && hub.queued + hub.out === 0) &&
    now.workers === 0 &&
    series.started.every((value) => !value)
  );
}

/** Number of steps from which on a chart shows something. */
const STEPS_MIN = 3;

/** Number of failed instances of a task hub after which the server stops counting causes. */
const CAUSES_COUNTED = 2_000;

/** Kinds of findings that only repeat a group of the instances that need attention. */
const REPEATING = new Set(["instances-retrying", "instances-hanging", "events-ignored"]);

function Figures({ data }: { data: Overview }) {
  const hidden = data.hubs.filter(({ counts }) => counts?.total !== 0).length > 1 ? [] : ["hub"];
  const mayBeCut = data.hubs.some(({ counts }) => (counts?.byStatus.Failed ?? 0) > CAUSES_COUNTED);
  const { oldest, failing, causes = [] } = data;
  const findings = data.health.findings.filter(({ kind }) => !(data.attention && REPEATING.has(kind)));
  const style = usePreference("time");
  const since = data.knownSince === undefined ? undefined : Date.parse(data.knownSince);
  const series = useMemo(
    () => (since === undefined ? data.series : knownPart(data.series, since)),
    [data.series, since],
  );
  const charts = useMemo(() => chartsOf(series), [series]);
  return (
    <>
      <Findings findings={findings.filter(({ hub }) => hub === undefined)} />
      <NeedsAttention data={data} />
      <Findings findings={findings.filter(({ hub }) => hub !== undefined)} label="Problems of task hubs" />
      {oldest && (
        <p className="oldest">
          <span className="soft">Longest in queue</span>{" "}
          <strong>
            <Lasted from={oldest.since} />
          </strong>
          <span>
            {oldest.kind} <strong>{oldest.name}</strong> of{" "}
            <Link
              to="/hubs/$hub/orchestrations/$id"
              params={{ hub: oldest.hub, id: oldest.instanceId }}
              className="mono wrap"
            >
              {oldest.instanceId}
            </Link>
          </span>
        </p>
      )}
      {since !== undefined && (
        <p className="note">
          <span>
            Rates and latencies are known since <time dateTime={data.knownSince}>{clockOrDate(since, style)}</time>. The
            server keeps them in memory for some hours, until it restarts.
          </span>
        </p>
      )}
      {series.started.length < STEPS_MIN ? (
        <p className="note">There are not enough figures for charts of this period yet.</p>
      ) : (
        <section className="charts">
          {charts.map((chart) => (
            <Chart key={chart.title} {...chart} from={series.from} stepSeconds={series.stepSeconds} />
          ))}
        </section>
      )}
      <section className="apart">
        <div className="section-head">
          <h2>Top failures</h2>
          <span className="soft">
            Causes of the orchestrations that failed in this period, without sub-orchestrations
            {mayBeCut && `; only the last ${count(CAUSES_COUNTED)} of each task hub are counted`}
          </span>
        </div>
        {causes.length === 0 ? (
          <p className="soft">{data.causes ? "None failed in this period." : "The causes could not be read."}</p>
        ) : (
          <DataTable
            label="Top failures"
            columns={[
              ...causeColumns<Cause & { hub: string }>(
                (row) => row.hub,
                (row) => (
                  <ListLink hub={row.hub} search={{ q: `status:failed ${row.q}` }} className="message" isRow>
                    {row.cause}
                  </ListLink>
                ),
              ),
              { id: "hub", title: "Task hub", value: (row) => row.hub, cell: (row) => row.hub },
            ]}
            rows={causes}
            rowKey={(row) => `${row.hub} ${causeTerm(row)}`}
            hidden={hidden}
          />
        )}
      </section>
      {data.names && data.names.length > 0 && (
        <Names names={data.names} since={since === undefined ? undefined : clockOrDate(since, style)} hidden={hidden} />
      )}
      {failing.length > 0 && (
        <section>
          <div className="section-head">
            <h2>Failed work by name</h2>
            <span className="soft">Each attempt counts, also if a retry succeeded</span>
          </div>
          <DataTable
            label="Failed work by name"
            columns={FAILING}
            rows={failing}
            hidden={hidden}
            rowKey={(row) => `${row.hub} ${row.kind} ${row.name}`}
          />
        </section>
      )}
      <section>
        <div className="section-head">
          <h2>Task hubs</h2>
          <span className="soft">All stored instances, with sub-orchestrations</span>
        </div>
        <DataTable label="Task hubs" columns={HUBS} rows={data.hubs} rowKey={(row) => row.name} />
      </section>
      <Operation hubs={data.hubs.map(({ name }) => name)} />
    </>
  );
}

function NeedsAttention({ data: { attention, hubs } }: { data: Overview }) {
  if (!attention) return <p className="reasons soft">It is not known which orchestrations need attention.</p>;
  const { groups, total } = attention;
  const hub = groups[0]?.hub ?? hubs[0]?.name ?? "";
  const inHub = groups.reduce((sum, group) => sum + ((group.hub ?? hub) === hub ? group.count : 0), 0);
  const text = attentionText(attention);
  if (total === 0) return <p className="reasons soft">{text}.</p>;
  return (
    <section className="reasons">
      <div className="section-head">
        <h2>
          {inHub === total || hubs.length === 1 ? (
            <ListLink hub={hub} search={{ q: ANY_ATTENTION }}>
              {text}
            </ListLink>
          ) : (
            text
          )}
        </h2>
        <span className="soft">Orchestrations and sub-orchestrations that will probably not finish by themselves</span>
      </div>
      <AttentionGroups attention={attention} hub={hub} />
    </section>
  );
}

/** Removes the steps from before the server started, which are not zero, but unknown. */
function knownPart(series: Overview["series"], since: number): Overview["series"] {
  const { from, stepSeconds } = series;
  const first = Math.floor((since - Date.parse(from)) / 1_000 / stepSeconds);
  if (first <= 0) return series;
  const known = Object.entries(series).map(([name, part]) => [name, Array.isArray(part) ? part.slice(first) : part]);
  const begin = new Date(Date.parse(from) + first * stepSeconds * 1_000).toISOString();
  return { ...(Object.fromEntries(known) as Overview["series"]), from: begin };
}

/** Formats a time as `14:03+01:00` if it is today, else with its date. */
function clockOrDate(at: number, style: TimeStyle): string {
  const text = absolute(at, style).slice(0, 16) + zoneSuffix(at, style);
  return text.slice(0, 10) === absolute(serverNow(), style).slice(0, 10) ? text.slice(11) : text;
}

function chartsOf(series: Overview["series"]): { title: string; lines: Line[]; format: (value: number) => string }[] {
  const line = (label: string, values: Line["values"], colour: string, filled?: boolean): Line => ({
    label,
    values,
    colour,
    ...(filled && { filled }),
  });
  return [
    {
      title: "Orchestrations per second",
      format: compact,
      lines: [
        line("started", series.started, "--running"),
        line("completed", series.completed, "--completed"),
        line("failed or terminated", series.failed, "--failed", true),
      ],
    },
    {
      title: "Work items",
      format: compact,
      lines: [line("queued", series.queued, "--warn", true), line("in progress", series.out, "--running")],
    },
    {
      title: "Queue time p50, p99",
      format: latency,
      lines: [line("p50", series.dispatchP50Ms, "--accent"), line("p99", series.dispatchP99Ms, "--suspended")],
    },
    {
      title: "Time at the worker p50, p99",
      format: latency,
      lines: [line("p50", series.turnaroundP50Ms, "--accent"), line("p99", series.turnaroundP99Ms, "--suspended")],
    },
  ];
}

const FAILING: Column<FailingName>[] = [
  { id: "name", title: "Name", value: (row) => row.name, cell: (row) => <strong>{row.name}</strong> },
  { id: "kind", title: "Kind", value: (row) => row.kind, cell: (row) => <span className="soft">{row.kind}</span> },
  { id: "hub", title: "Task hub", value: (row) => row.hub, cell: (row) => row.hub },
  { id: "count", title: "Failures", number: true, value: (row) => row.count, cell: (row) => compact(row.count) },
  {
    id: "last",
    title: "Last failure",
    value: (row) => row.last,
    cell: (row) =>
      row.lastInstance ? (
        <Link
          to={row.kind === "entity" ? "/hubs/$hub/entities/$id" : "/hubs/$hub/orchestrations/$id"}
          params={{ hub: row.hub, id: row.lastInstance }}
          data-row
        >
          <Time at={row.last} />
        </Link>
      ) : (
        <Time at={row.last} />
      ),
  },
  {
    id: "message",
    title: "Last message",
    wide: true,
    cell: (row) => (
      <span className="message" title={row.lastMessage}>
        {row.lastMessage}
      </span>
    ),
  },
];

const HUBS: Column<HubSummary>[] = [
  {
    id: "name",
    title: "Name",
    wide: true,
    value: (row) => row.name,
    cell: (row) => (
      <Link to="/hubs/$hub/orchestrations" params={{ hub: row.name }}>
        {row.name}
      </Link>
    ),
  },
  countColumn("Running"),
  countColumn("Failed"),
  {
    id: "queued",
    title: "Queued",
    number: true,
    value: (row) => row.queued,
    cell: (row) => <Figure value={row.queued} />,
  },
  {
    id: "workers",
    title: "Workers",
    number: true,
    value: (row) => row.workers,
    cell: (row) => <Figure value={row.workers} />,
  },
];
