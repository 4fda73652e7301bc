/**
 * Query parameters of the page's URL: plain names and values, so that users can read, edit and share them.
 * All values are text. Each page reads its own parameters and ignores others.
 */
import type { ActionName, Order } from "../api/types";
import { PERIODS } from "./periods";

export function parseSearch(text: string): Record<string, string> {
  return Object.fromEntries(new URLSearchParams(text));
}

export function stringifySearch(search: Record<string, unknown>): string {
  const given = Object.entries(search).filter(([, value]) => value !== undefined && value !== "" && value !== false);
  if (given.length === 0) return "";
  return `?${new URLSearchParams(given.map(([key, value]) => [key, String(value)]))}`;
}

const ORDERS: Order[] = ["-created", "created", "-ended", "ended"];

export interface ListSearch {
  /** Text of the filter. */
  q?: string;
  /** Whether to include sub-orchestrations. */
  children?: true;
  /** Order that the user has chosen. Without it, the order depends on the filter. */
  sort?: Order;
  /** Shows the causes of failures instead of the list. */
  group?: "cause";
  cursor?: string;
  /** Page number for display, from 2. The first page has none. */
  page?: number;
  /** Opens the dialog that starts an orchestration: `new`, or the id of the instance to copy. */
  start?: string;
}

export function listSearch(raw: Record<string, unknown>): ListSearch {
  const page = Number(raw.page);
  return {
    ...text("q", raw.q),
    ...(raw.children ? { children: true as const } : {}),
    ...(ORDERS.includes(raw.sort as Order) ? { sort: raw.sort as Order } : {}),
    ...(raw.group === "cause" ? { group: "cause" as const } : {}),
    ...text("cursor", raw.cursor),
    ...(raw.cursor && Number.isInteger(page) && page > 1 ? { page } : {}),
    ...text("start", raw.start),
  };
}

export const TABS = ["timeline", "flow", "history", "children", "payloads"] as const;
export type Tab = (typeof TABS)[number];

export interface InstanceSearch {
  tab?: Exclude<Tab, "timeline">;
  /** Index of the history event whose details are open, or those of its step. */
  event?: number;
  /** Id of the sub-orchestration that has this event. Default: the instance itself. */
  in?: string;
  /** Opens the dialog of an action. */
  action?: ActionName;
  /** The step at which the dialog of a rewind starts, and the number of its call. */
  from?: string;
  call?: number;
}

const ACTIONS: ActionName[] = [
  "raiseEvent",
  "suspend",
  "resume",
  "cancel",
  "terminate",
  "rewind",
  "restart",
  "purge",
  "retry",
];

export function instanceSearch(raw: Record<string, unknown>): InstanceSearch {
  const call = Number(raw.call);
  const event = raw.event === undefined ? NaN : Number(raw.event);
  return {
    ...(TABS.includes(raw.tab as Tab) && raw.tab !== "timeline" ? { tab: raw.tab as Exclude<Tab, "timeline"> } : {}),
    ...text("in", raw.in),
    ...(Number.isInteger(event) && event >= 0 ? { event } : {}),
    ...(ACTIONS.includes(raw.action as ActionName) ? { action: raw.action as ActionName } : {}),
    ...text("from", raw.from),
    ...(Number.isInteger(call) && call > 0 ? { call } : {}),
  };
}

export interface EntitySearch {
  name?: string;
  key?: string;
  transient?: true;
  cursor?: string;
}

export function entitySearch(raw: Record<string, unknown>): EntitySearch {
  return {
    ...text("name", raw.name),
    ...text("key", raw.key),
    ...(raw.transient ? { transient: true as const } : {}),
    ...text("cursor", raw.cursor),
  };
}

/** Periods of the overview, which end now. */
export const RECENT = PERIODS.filter(({ id }) => id !== "yesterday");

export interface OverviewSearch {
  /** Id of a period. Default: the one that was chosen last, or else the last 15 minutes. */
  period?: string;
  /** Task hub. Default: the one that was shown last. */
  hub?: string;
}

export function overviewSearch(raw: Record<string, unknown>): OverviewSearch {
  const known = RECENT.find(({ id }) => id === raw.period);
  return { ...(known && known !== RECENT[0] && { period: known.id }), ...text("hub", raw.hub) };
}

export interface CompareSearch {
  /** Ids of the two instances. */
  a?: string;
  b?: string;
}

export function compareSearch(raw: Record<string, unknown>): CompareSearch {
  return { ...text("a", raw.a), ...text("b", raw.b) };
}

export interface SchedulesSearch {
  cursor?: string;
}

export function schedulesSearch(raw: Record<string, unknown>): SchedulesSearch {
  return text("cursor", raw.cursor);
}

export interface ConnectSearch {
  /** Task hub. Default: the one that was shown last. */
  hub?: string;
  language?: string;
}

export function connectSearch(raw: Record<string, unknown>): ConnectSearch {
  return { ...text("hub", raw.hub), ...text("language", raw.language) };
}

function text<K extends string>(key: K, value: unknown): { [P in K]?: string } {
  return (typeof value === "string" && value !== "" ? { [key]: value } : {}) as { [P in K]?: string };
}
