/** The links to all pages. */
import { Link } from "@tanstack/react-router";
import {
  Bot,
  Box,
  CalendarClock,
  Cpu,
  GitBranch,
  KeyRound,
  Layers,
  LayoutDashboard,
  ListChecks,
  ListStart,
  type LucideIcon,
  Plug,
  Search,
  Server,
  Workflow,
} from "lucide-react";
import { useRight } from "../parts/useObstacle";

const OF_HUB = [
  ["Orchestrations", "/hubs/$hub/orchestrations", Workflow],
  ["Entities", "/hubs/$hub/entities", Box],
  ["Agents", "/hubs/$hub/agents", Bot],
  ["Schedules", "/hubs/$hub/schedules", CalendarClock],
  ["Batch jobs", "/hubs/$hub/batches", ListChecks],
] as const;

const OF_WORK = [
  ["Workers", "/hubs/$hub/workers", Cpu],
  ["Task queues", "/hubs/$hub/queues", ListStart],
  ["Versions", "/hubs/$hub/versions", GitBranch],
] as const;

const OF_SERVER = [
  ["Task hubs", "/hubs", Layers],
  ["Cluster", "/cluster", Server],
  ["API keys", "/keys", KeyRound],
  ["Connect", "/connect", Plug],
] as const;

const OVERVIEW = ["Overview", "/", LayoutDashboard] as const;

const ALL = [OVERVIEW, ...OF_HUB, ...OF_WORK, ...OF_SERVER];

type Page = readonly [title: string, to: (typeof ALL)[number][1], icon: LucideIcon];

/** Returns the pages that the caller may open. */
export function usePages(pages: readonly Page[] = ALL): Page[] {
  const ownsKeys = useRight({ right: "own" });
  return pages.filter(([, to]) => ownsKeys || to !== "/keys");
}

export function Navigation({ hub, openPalette }: { hub: string; openPalette: () => void }) {
  const link = ([title, to, Icon]: Page) => (
    <Link
      key={to}
      to={to}
      params={{ hub }}
      className="place"
      activeOptions={{ exact: to === "/" || to === "/hubs", includeSearch: false }}
    >
      <Icon />
      {title}
    </Link>
  );
  return (
    <>
      <nav aria-label={`Task hub ${hub}`}>
        <button type="button" className="place" onClick={openPalette}>
          <Search />
          <span className="grow">Go to…</span>
          <kbd>Ctrl K</kbd>
        </button>
        {[OVERVIEW, ...OF_HUB].map(link)}
        <h2>Work</h2>
        {OF_WORK.map(link)}
      </nav>
      <nav aria-label="Server">
        <h2>Server</h2>
        {usePages(OF_SERVER).map(link)}
      </nav>
    </>
  );
}
