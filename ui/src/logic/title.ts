/** Returns the title of the browser tab. It begins with the most specific part, because tabs are narrow. */

const PAGES: Record<string, string> = {
  "": "Overview",
  orchestrations: "Orchestrations",
  entities: "Entities",
  agents: "Agents",
  schedules: "Schedules",
  queues: "Task queues",
  workers: "Workers",
  versions: "Versions",
  batches: "Batch jobs",
  compare: "Compare",
  hubs: "Task hubs",
  cluster: "Cluster",
  connect: "Connect",
  keys: "API keys",
};

export function titleOf(pathname: string): string {
  const [first = "", hub, section, id] = pathname.split("/").slice(1).map(decodeURIComponent);
  if (id !== undefined) return `${id} · ${hub}`;
  if (section !== undefined) return `${PAGES[section] ?? section} · ${hub}`;
  return `${PAGES[first] ?? first} · Longhaul`;
}
