/** Finds the page that does the same as a `longhaul` command in the server's advice. */
import { path } from "../api/client";
import { ANY_ATTENTION, withTerms } from "./filter";

export interface Place {
  to: string;
  search?: Record<string, string | boolean | undefined>;
}

const SWITCHES = [
  "--root",
  "--children",
  "--all",
  "--yes",
  "--wait",
  "--recursive",
  "--same-id",
  "--dry-run",
  "--raw",
  "--reopen",
  "--only-failed",
  "--force",
];
const SHOWN_ON_INSTANCE = ["why", "get"];
const ACTIONS = ["raise-event", "suspend", "resume", "cancel", "terminate", "rewind", "restart", "purge"];

/** Returns the page of a command; undefined if there is none. `hub` is the task hub of a command that names none. */
export function placeOf(line: string, hub = "default"): Place | undefined {
  const { subjects, options } = parse(line);
  const [program, noun, verb = "", given] = subjects;
  if (program !== "longhaul") return undefined;
  const id = given && !isPlaceholder(given) ? given : undefined;
  const at = (...parts: string[]) => path("hubs", options["--hub"] ?? hub, ...parts);
  const q = options["--query"] ?? options["-q"];
  const list = (more: Place["search"]) => ({
    to: at("orchestrations"),
    search: { q, children: !("--root" in options), ...more },
  });
  switch (noun) {
    case "instance":
      if (verb === "list") return list({});
      if (verb === "causes") return list({ group: "cause", children: "--children" in options });
      if (verb === "attention") return list({ q: withTerms(q ?? "", ANY_ATTENTION) });
      if (id === undefined) return undefined;
      if (SHOWN_ON_INSTANCE.includes(verb)) return { to: at("orchestrations", id) };
      if (verb === "history") return { to: at("orchestrations", id), search: { tab: "history" } };
      if (verb === "rewind" && "--from" in options) {
        return {
          to: at("orchestrations", id),
          search: { action: verb, from: options["--from"], call: options["--call"] },
        };
      }
      if (!ACTIONS.includes(verb)) return undefined;
      return { to: at("orchestrations", id), search: { action: verb === "raise-event" ? "raiseEvent" : verb } };
    case "batch":
      if (verb === "create") return q === undefined ? undefined : list({});
      return { to: id ? at("batches", id) : at("batches") };
    case "entity":
      return { to: id ? at("entities", id) : at("entities") };
    case "queue":
      // `queue set` may name a task queue that does not exist yet.
      return { to: id && verb !== "set" ? at("queues", id) : at("queues") };
    case "schedule":
      return { to: id && verb !== "create" ? at("schedules", id) : at("schedules") };
    case "worker":
      return { to: id ? at("workers", id) : at("workers") };
    case "backlog":
      return { to: at("workers") };
    case "hub":
      return { to: "/hubs" };
    case "key":
      return { to: "/keys" };
    default: {
      const ofCluster =
        /^(cluster (health|status)|partition list|node (list|drain|resume|decommission)|backup status)$/;
      return ofCluster.test(`${noun} ${verb}`) ? { to: "/cluster" } : undefined;
    }
  }
}

function isPlaceholder(word: string): boolean {
  return word === "ID" || word === "NAME";
}

/** Splits a command as a POSIX shell does, into options and other words. */
function parse(line: string): { subjects: string[]; options: Record<string, string | undefined> } {
  const words = (line.match(/(?:'[^']*'|"(?:\\.|[^"\\])*"|\\.|[^\s'"\\])+/gs) ?? []).map((word) =>
    word.replace(
      /\$'([^']*)'|'([^']*)'|"((?:\\.|[^"\\])*)"|\\(.)/gs,
      (_, octal?: string, single?: string, double?: string, escaped?: string) =>
        octal !== undefined ? fromOctal(octal) : (single ?? escaped ?? double!.replace(/\\([$`"\\])/g, "$1")),
    ),
  );
  const subjects: string[] = [];
  const options: Record<string, string | undefined> = {};
  for (let word = words.shift(); word !== undefined; word = words.shift()) {
    const [, name, value] = /^(-[\w-]+)(?:=(.*))?$/s.exec(word) ?? [];
    if (word === "--") subjects.push(...words.splice(0));
    else if (name === undefined) subjects.push(word);
    else options[name] = value ?? (SWITCHES.includes(name) ? "" : words.shift());
  }
  return { subjects, options };
}

/** Returns the content of `$'…'`, in which the server writes bytes as three octal digits. */
function fromOctal(text: string): string {
  return text.replace(/(?:\\[0-7]{3})+/g, (run) => {
    const bytes = Uint8Array.from(run.split("\\").slice(1), (digits) => parseInt(digits, 8));
    return new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);
  });
}
