/** Task queues: their rates, and the texts of the form for their settings. */
import type { QueueSettings } from "../api/types";
import type { Option } from "./cli";

const UNITS = { s: ["second", 1], m: ["minute", 60], h: ["hour", 3_600] } as const;

export interface Rate {
  /** Number of work items in each unit of time; undefined if there is no limit. */
  limit: number | undefined;
  unit: string;
  seconds: number;
}

/** Reads a rate such as `30/m`. Without one, the unit is the second. */
export function readRate(text: string | undefined): Rate {
  const found = /^(\d+)\/([smh])$/.exec(text ?? "");
  const [unit, seconds] = UNITS[(found?.[2] ?? "s") as keyof typeof UNITS];
  return { limit: found ? Number(found[1]) : undefined, unit, seconds };
}

const HOLDS: Record<string, string> = { "hub-pause": "pause of the task hub", limiter: "limiter is not ready" };

/** Returns `heldBy` of a task queue in words. */
export function holdText(heldBy: string): string {
  return HOLDS[heldBy] ?? heldBy.replaceAll("-", " ");
}

/** The settings that the form changes. Those of single tenants stay as they are. */
export type Setting = Exclude<keyof QueueSettings, "tenants">;
export type Texts = Record<Setting, string>;
/** A request that changes settings; `null` removes one. */
export type Patch = Partial<Record<Setting, string | number | boolean | string[] | null>>;

const KINDS: Record<Setting, "names" | "number" | "switch" | "text"> = {
  activities: "names",
  orchestrations: "names",
  entities: "names",
  concurrency: "number",
  instances: "number",
  rate: "text",
  burst: "number",
  tenant: "text",
  tenantConcurrency: "number",
  tenantInstances: "number",
  tenantRate: "text",
  priority: "number",
  timeout: "text",
  heartbeatTimeout: "text",
  maxDeliveries: "number",
  uncancelable: "switch",
};
const SETTINGS = Object.keys(KINDS) as Setting[];

/** The text of a switch that is on. That of one that is off is empty. */
export const ON = "yes";

export const isSwitch = (name: Setting) => KINDS[name] === "switch";

export function textsOf(settings: QueueSettings): Texts {
  const textOf = (name: Setting) =>
    isSwitch(name) ? (settings[name] ? ON : "") : [settings[name] ?? []].flat().join(", ");
  return Object.fromEntries(SETTINGS.map((name) => [name, textOf(name)])) as Texts;
}

/** Returns only the settings that differ, so that the request keeps the changes of others to the rest. */
export function patchOf(before: Texts, after: Texts): Patch {
  const changed = SETTINGS.filter((name) => after[name].trim() !== before[name].trim());
  return Object.fromEntries(changed.map((name) => [name, valueOf(name, after[name].trim())]));
}

function valueOf(name: Setting, text: string): Patch[Setting] {
  if (isSwitch(name)) return text === ON;
  if (text === "" || text === "none") return null;
  if (KINDS[name] === "names") return text.split(/\s*,\s*/).filter(Boolean);
  // Any other text is sent as it is, so that the server refuses it with the right form.
  return KINDS[name] === "number" && /^\d+$/.test(text) ? Number(text) : text;
}

/** Returns the options of `longhaul queue set` that make the same change. */
export function optionsOf(patch: Patch): Record<string, Option> {
  return Object.fromEntries(
    Object.entries(patch).map(([name, value]) => [
      name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`),
      [value ?? []].flat().join(",") || "none",
    ]),
  );
}
