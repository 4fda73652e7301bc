/** The page of one orchestration: why it has failed or waits, its steps, history, sub-orchestrations and payloads. */
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { Braces, ChartNoAxesGantt, GitFork, List, type LucideIcon, Network } from "lucide-react";
import { useDeferredValue, useMemo, useState } from "react";
import { ApiError } from "../api/client";
import { orchestration, why as whyQuery } from "../api/queries";
import type { ChildRow, Orchestration, RunStep } from "../api/types";
import { Flow } from "../flow/Flow";
import { Children } from "../instance/Children";
import { HistoryTab } from "../instance/HistoryTab";
import { InstanceFacts } from "../instance/InstanceFacts";
import { InstanceHead } from "../instance/InstanceHead";
import { type Tab, TABS } from "../logic/address";
import { readable } from "../logic/json";
import { count, plural } from "../logic/numbers";
import { childOf, isSelected, type Row, rowsOf } from "../logic/rows";
import { admits as admitsOf, isNarrowing, lastAttempt, type StepFilter } from "../logic/steps";
import { ErrorNote, Loaded, Loading, trouble } from "../parts/ErrorNote";
import { Search, Switch } from "../parts/Search";
import { useShort } from "../parts/useNarrow";
import { StepDrawer } from "../run/StepDrawer";
import { useRevision } from "../run/useRevision";
import { type Run, useRun } from "../run/useRun";
import { Timeline } from "../timeline/Timeline";
import { useView, type View, ViewControls } from "../timeline/view";
import { Diagnosis, useOnlyDiagnoses } from "../verdict/Diagnosis";
import { Failed } from "../verdict/Failed";
import { Waiting } from "../verdict/Waiting";

const route = getRouteApi("/hubs/$hub/orchestrations/$id");

const TITLES: Record<Tab, [string, LucideIcon]> = {
  timeline: ["Timeline", ChartNoAxesGantt],
  flow: ["Flow", Network],
  history: ["History", List],
  children: ["Sub-orchestrations", GitFork],
  payloads: ["Input and output", Braces],
};

export function InstancePage() {
  const { hub, id } = route.useParams();
  return useOnlyDiagnoses(hub) ? (
    <Diagnosis hub={hub} kind="orchestrations" id={id} />
  ) : (
    <WholePage hub={hub} id={id} />
  );
}

function WholePage({ hub, id }: { hub: string; id: string }) {
  const query = useQuery(orchestration(hub, id));
  // The orchestration was purged while the page was open. Do not keep showing the old data.
  if (query.error instanceof ApiError && query.error.status === 404)
    return (
      <div className="stack">
        <h1 className="wrap">{id}</h1>
        <ErrorNote error={query.error} />
      </div>
    );
  return <Loaded query={query}>{(instance) => <Instance key={`${hub} ${id}`} hub={hub} instance={instance} />}</Loaded>;
}

function Instance({ hub, instance }: { hub: string; instance: Orchestration }) {
  const id = instance.instanceId;
  const { tab = "timeline" } = route.useSearch();
  const revision = useRevision(hub, instance);
  // The explanation of an ended instance reads many histories, and changes only with the instance.
  const explained = useQuery({
    ...whyQuery(hub, "orchestrations", id),
    ...(instance.completedAt && { refetchInterval: false }),
  });
  const why = explained.data;
  const [filter, setFilter] = useState<StepFilter>({ text: "", onlyTrouble: false });
  const applied = useDeferredValue(filter);
  const matches = useMemo(() => (isNarrowing(applied) ? admitsOf(applied, readable) : undefined), [applied]);
  const run = useRun(hub, instance, why, matches);
  const view = useView();
  const children = useMemo(() => run.tree.steps.get(id)?.items.filter(childOf) ?? [], [run.tree, id]);
  const hasSteps = tab === "timeline" || tab === "flow";
  const hasFailed = instance.status === "Failed" && (why ? why.reasons[0]?.kind === "ended" : trouble(explained));
  return (
    <div className="fill">
      <InstanceHead hub={hub} instance={instance} />
      {hasFailed ? (
        <Failed hub={hub} instance={instance} why={why} steps={run.tree.steps.get(id)} />
      ) : (
        why && <Waiting hub={hub} id={id} why={why} />
      )}
      <div className="views">
        <nav className="tabs" aria-label="Parts of this orchestration">
          {TABS.map((name) => {
            const [title, Icon] = TITLES[name];
            const search = { tab: name === "timeline" ? undefined : name };
            return (
              <Link
                key={name}
                from={route.id}
                to="."
                search={(old) => ({ ...old, ...search })}
                activeOptions={{ exact: true }}
                aria-current={name === tab ? "page" : undefined}
                resetScroll={false}
              >
                <Icon />
                {title}
                {name === "children" && children.length > 0 && <span className="count">{count(children.length)}</span>}
              </Link>
            );
          })}
        </nav>
        {hasSteps && (
          <Search
            isMain
            label="Find a step or input"
            value={filter.text}
            onChange={(text) => setFilter({ ...filter, text })}
          />
        )}
        {hasSteps && (
          <Switch
            label="Only failed and running"
            value={filter.onlyTrouble}
            onChange={(onlyTrouble) => setFilter({ ...filter, onlyTrouble })}
          />
        )}
        {tab === "timeline" && <ViewControls view={view} />}
      </div>
      {hasSteps ? (
        <>
          <SearchProgress {...run.descendants} />
          <Steps run={run} view={view} isFlow={tab === "flow"} />
        </>
      ) : (
        <div className="sheet">
          {tab === "history" && <HistoryTab run={run} revision={revision} />}
          {tab === "children" && (
            <Children hub={hub} id={id} failed={children.filter(({ state }) => state === "failed").map(failedChild)} />
          )}
          {tab === "payloads" && <InstanceFacts instance={instance} />}
        </div>
      )}
    </div>
  );
}

/** The timeline or the flow, with the drawer of the selected step. */
function Steps({ run, view, isFlow }: { run: Run; view: View; isFlow: boolean }) {
  const { tree, extents, admits, selection, selected } = run;
  // Below the timeline of a short window, the drawer would leave room for only a few rows.
  const isBeside = useShort() || isFlow;
  const rows = useMemo(() => rowsOf(tree, { extents, admits, selection }), [tree, extents, admits, selection]);
  const drawer = selection && selected && (
    <StepDrawer
      run={run}
      step={selected}
      selection={selection}
      neighbours={neighbours(rows, run)}
      isBeside={isBeside}
    />
  );
  if (rows.length === 0) return <div className="sheet">{withoutRows(run, admits !== undefined)}</div>;
  const content = (
    <>
      {isFlow ? <Flow run={run} admits={admits} /> : <Timeline run={run} rows={rows} view={view} />}
      {drawer}
    </>
  );
  return isBeside ? <div className="split">{content}</div> : content;
}

/** Says that a search does not cover all sub-orchestrations yet. */
function SearchProgress({ isLoading, unread, readMore }: Run["descendants"]) {
  if (!isLoading && unread === 0) return null;
  return (
    <p className="search-progress soft small" role="status">
      {isLoading ? (
        "Searching sub-orchestrations…"
      ) : (
        <>
          {plural(unread, "sub-orchestration was", "sub-orchestrations were")} not searched.{" "}
          <button type="button" className="json-more small" onClick={readMore}>
            Search more
          </button>
        </>
      )}
    </p>
  );
}

function withoutRows({ tree, instance, descendants }: Run, isFiltered: boolean) {
  const error = tree.errors.get(tree.root);
  if (error !== undefined) return <ErrorNote error={new Error(error)} />;
  if (!tree.steps.has(tree.root)) return <Loading />;
  if (isFiltered) return !descendants.isLoading && <p className="soft">No step matches.</p>;
  return <p className="soft">{instance.completedAt ? "Finished without running any steps." : "No steps yet."}</p>;
}

function neighbours(rows: Row[], { selection }: Run) {
  const steps = rows.filter((row) => row.kind === "step");
  const place = steps.findIndex(({ instanceId, step }) => isSelected(selection, instanceId, step));
  const at = (row: (typeof steps)[number] | undefined) =>
    row && place >= 0 ? { instanceId: row.instanceId, event: row.step.index } : undefined;
  return [at(steps[place - 1]), at(steps[place + 1])] as [ReturnType<typeof at>, ReturnType<typeof at>];
}

function failedChild(step: RunStep): ChildRow {
  const { instanceId = "", taskId = 0, scheduledAt, endedAt, failure } = lastAttempt(step);
  return {
    instanceId,
    taskId,
    name: step.name,
    status: "Failed",
    createdAt: scheduledAt,
    completedAt: endedAt,
    failure,
    mayHaveChildren: true,
  };
}
