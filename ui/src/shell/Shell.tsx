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
import { Menu } from "lucide-react";
import { useEffect, useState } from "react";
import { about, health, hubs, session } from "../api/queries";
import { ErrorNote, trouble } from "../parts/ErrorNote";
import { useHomeHub } from "../parts/useHomeHub";
import { useRight } from "../parts/useObstacle";
import { clusterInWords, clusterProblems } from "../logic/problems";
import { prefer, usePreference } from "../logic/preferences";
import { titleOf } from "../logic/title";
import { HubPauseNote } from "../queues/Pause";
import { HubClockNote } from "./HubClockNote";
import { Account } from "./Account";
import { Mark } from "./Mark";
import { Navigation } from "./Navigation";
import { Palette } from "./Palette";
import { Shortcuts } from "./Shortcuts";
import { useCutTitles } from "./useCutTitles";

export function Shell() {
  const [open, setOpen] = useState<"palette" | "shortcuts">();
  const hub = useCurrentHub();
  const path = useRouterState({ select: (state) => state.location.pathname });
  // The page on which the menu of a phone was opened, so that it closes with the next one.
  const [menuAt, setMenuAt] = useState<string>();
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
        <HubPick hub={hub} />
        <button
          type="button"
          className="button icon side-menu"
          aria-label="Menu"
          aria-expanded={menuAt === path}
          onClick={() => setMenuAt(menuAt === path ? undefined : path)}
        >
          <Menu />
        </button>
        <div className="places">
          <Navigation hub={hub} openPalette={() => setOpen("palette")} />
          <Foot openShortcuts={() => setOpen("shortcuts")} />
        </div>
      </aside>
      <main className="page" id="page" tabIndex={-1}>
        {path.startsWith("/hubs/") && <HubPauseNote key={hub} hub={hub} />}
        {path.startsWith("/hubs/") && <HubClockNote hub={hub} />}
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

function HubPick({ hub }: { hub: string }) {
  const { data } = useQuery(hubs);
  const navigate = useNavigate();
  const path = useRouterState({ select: (state) => state.location.pathname });
  const known = data?.items.map(({ name }) => name) ?? [];
  const names = known.includes(hub) ? known : [hub, ...known];
  const pick = (name: string) => {
    if (path === "/connect") return void navigate({ to: "/connect", search: (old) => ({ ...old, hub: name }) });
    if (path === "/") return void navigate({ to: "/", search: (old) => ({ ...old, hub: name }) });
    const section =
      /^\/hubs\/[^/]+\/(entities|agents|schedules|queues|workers|batches)/.exec(path)?.[1] ?? "orchestrations";
    void navigate({ to: `/hubs/$hub/${section}` as "/hubs/$hub/orchestrations", params: { hub: name } });
  };
  return (
    <label className="hub-pick">
      <span className="faint">Task hub</span>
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
  const serious = clusterProblems(data);
  return (
    <Link to="/cluster" className={`health ${serious[0]?.severity ?? "ok"}`}>
      {clusterInWords(serious)}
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
