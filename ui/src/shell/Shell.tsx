/** The frame around every page: navigation, preferences and the health of the server. */
import { useQuery } from "@tanstack/react-query";
import {
  type ErrorComponentProps,
  Link,
  Outlet,
  useNavigate,
  useParams,
  useRouterState,
  useSearch,
} from "@tanstack/react-router";
import { useEffect, useState } from "react";
import { about, health, hubs, session } from "../api/queries";
import { ErrorNote, trouble } from "../parts/ErrorNote";
import { useHomeHub } from "../parts/useHomeHub";
import { useRight } from "../parts/useObstacle";
import { plural } from "../logic/numbers";
import { prefer, usePreference } from "../logic/preferences";
import { titleOf } from "../logic/title";
import { HubPauseNote } from "../queues/Pause";
import { Account } from "./Account";
import { Mark } from "./Mark";
import { Palette } from "./Palette";
import { Shortcuts } from "./Shortcuts";
import { useCutTitles } from "./useCutTitles";

export function Shell() {
  const [open, setOpen] = useState<"palette" | "shortcuts">();
  const hub = useCurrentHub();
  const path = useRouterState({ select: (state) => state.location.pathname });
  useCutTitles();
  useEffect(() => {
    document.title = titleOf(path);
  }, [path]);
  return (
    <div className="shell">
      <a className="skip" href="#page">
        Skip to content
      </a>
      <aside className="side">
        <Link to="/" className="brand">
          <Mark />
          Longhaul
        </Link>
        <button type="button" className="jump" onClick={() => setOpen("palette")}>
          <span className="grow">Go to…</span>
          <kbd>Ctrl K</kbd>
        </button>
        <Navigation hub={hub} />
        <Foot openShortcuts={() => setOpen("shortcuts")} />
      </aside>
      <main className="page" id="page" tabIndex={-1}>
        {path.startsWith("/hubs/") && <HubPauseNote key={hub} hub={hub} />}
        <Outlet />
      </main>
      <Shortcuts open={open === "shortcuts"} onOpen={setOpen} />
      {open === "palette" && <Palette hub={hub} onClose={() => setOpen(undefined)} />}
    </div>
  );
}

/** Returns the task hub of the page, or else the caller's own. */
function useCurrentHub(): string {
  const params = useParams({ strict: false }) as { hub?: string };
  const search = useSearch({ strict: false }) as { hub?: string };
  const last = usePreference("hub");
  const home = useHomeHub();
  const hub = params.hub ?? search.hub;
  useEffect(() => {
    if (hub !== undefined && hub !== last) prefer("hub", hub);
  }, [hub, last]);
  return hub ?? home;
}

function Navigation({ hub }: { hub: string }) {
  const ownsKeys = useRight({ right: "own" });
  const params = { hub };
  return (
    <>
      <nav aria-label="Scheduler">
        <Link to="/" activeOptions={{ exact: true, includeSearch: false }}>
          Overview
        </Link>
      </nav>
      <HubPick hub={hub} />
      <nav aria-label={`Task hub ${hub}`}>
        <Link to="/hubs/$hub/orchestrations" params={params} activeOptions={{ includeSearch: false }}>
          Orchestrations
        </Link>
        <Link to="/hubs/$hub/entities" params={params} activeOptions={{ includeSearch: false }}>
          Entities
        </Link>
        <Link to="/hubs/$hub/schedules" params={params}>
          Schedules
        </Link>
        <Link to="/hubs/$hub/queues" params={params}>
          Task queues
        </Link>
        <Link to="/hubs/$hub/workers" params={params}>
          Workers and backlog
        </Link>
        <Link to="/hubs/$hub/batches" params={params}>
          Bulk actions
        </Link>
      </nav>
      <nav aria-label="Server" className="apart">
        <Link to="/hubs" activeOptions={{ exact: true }}>
          Task hubs
        </Link>
        <Link to="/cluster">Cluster</Link>
        {ownsKeys && <Link to="/keys">Keys</Link>}
        <Link to="/connect">Connect</Link>
      </nav>
    </>
  );
}

function HubPick({ hub }: { hub: string }) {
  const { data } = useQuery(hubs);
  const navigate = useNavigate();
  const path = useRouterState({ select: (state) => state.location.pathname });
  const known = data?.items.map(({ name }) => name) ?? [];
  const names = known.includes(hub) ? known : [hub, ...known];
  const pick = (name: string) => {
    if (path === "/connect") return void navigate({ to: "/connect", search: (old) => ({ ...old, hub: name }) });
    const section = /^\/hubs\/[^/]+\/(entities|schedules|queues|workers|batches)/.exec(path)?.[1] ?? "orchestrations";
    void navigate({ to: `/hubs/$hub/${section}` as "/hubs/$hub/orchestrations", params: { hub: name } });
  };
  return (
    <label className="hub-pick">
      <span className="faint small">Task hub</span>
      <select aria-label="Task hub" value={hub} onChange={(event) => pick(event.target.value)}>
        {names.map((name) => (
          <option key={name}>{name}</option>
        ))}
      </select>
    </label>
  );
}

const THEMES = { system: "System theme", light: "Light", dark: "Dark" } as const;
const TIMES = { relative: "Relative times", local: "Local time", utc: "UTC" } as const;

function Foot({ openShortcuts }: { openShortcuts: () => void }) {
  const server = useQuery(about).data;
  return (
    <footer>
      <Account />
      <HealthWord />
      <Setting
        label="Times"
        choices={TIMES}
        value={usePreference("time")}
        onChange={(value) => prefer("time", value)}
      />
      <Setting
        label="Theme"
        choices={THEMES}
        value={usePreference("theme")}
        onChange={(value) => prefer("theme", value)}
      />
      <div className="line">
        <button type="button" className="quiet" onClick={openShortcuts}>
          Keyboard <kbd>?</kbd>
        </button>
        <span className="grow" />
        {server && <span title={`node ${server.node.name}`}>{server.version}</span>}
      </div>
      {server?.ephemeral && <span>All data is deleted when the server stops.</span>}
      {server?.readOnly && <span>Read only: nothing can be changed here.</span>}
    </footer>
  );
}

function Setting<T extends string>(props: {
  label: string;
  choices: Record<T, string>;
  value: T;
  onChange: (value: T) => void;
}) {
  return (
    <select
      className="quiet"
      aria-label={props.label}
      value={props.value}
      onChange={(event) => props.onChange(event.target.value as T)}
    >
      {(Object.keys(props.choices) as T[]).map((choice) => (
        <option key={choice} value={choice}>
          {props.choices[choice]}
        </option>
      ))}
    </select>
  );
}

function HealthWord() {
  const observes = useRight({ right: "observe" });
  const caller = useQuery(session);
  const query = useQuery({ ...health, enabled: observes });
  const { data } = query;
  if (trouble(observes ? query : caller)) return <span className="health critical">Server not responding</span>;
  if (!data) return null;
  const serious = data.findings.filter((finding) => finding.severity !== "note").length;
  return (
    <Link to="/cluster" className={`health ${serious > 0 ? data.severity : "ok"}`}>
      {serious > 0 ? plural(serious, "problem") : "Cluster healthy"}
    </Link>
  );
}

export function NotFound() {
  return (
    <div className="empty">
      <h1>Page not found</h1>
      <p className="soft">
        The address may be from an older version. <Link to="/">Go to the overview.</Link>
      </p>
    </div>
  );
}

export function Crashed({ error }: ErrorComponentProps) {
  return (
    <div className="stack">
      <h1>This page could not be shown</h1>
      <ErrorNote error={error instanceof Error ? error : new Error(String(error))} />
      <p>
        <a href={window.location.href}>Reload</a>
      </p>
    </div>
  );
}
