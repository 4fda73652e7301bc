/** Periods in which orchestrations were created or ended: the choices of the pages, and their terms in filter texts. */
import type { Term } from "../api/types";
import { causeLabel } from "./causes";
import { fieldOf, unquoted, withField, words } from "./filter";
import { absolute, offset, timeOfField, type TimeStyle } from "./time";

export type PeriodField = "created" | "ended";

export interface Period {
  /** Value in filter terms: a time before now, or the name of a day. */
  id: string;
  title: string;
}

export const PERIODS: Period[] = [
  { id: "-15m", title: "last 15 minutes" },
  { id: "-1h", title: "last hour" },
  { id: "-24h", title: "last 24 hours" },
  { id: "today", title: "today" },
  { id: "yesterday", title: "yesterday" },
  { id: "-7d", title: "last 7 days" },
];

const MINUTES: Record<string, number> = { s: 1 / 60, m: 1, h: 60, d: 1_440, w: 10_080 };

function agoInMinutes(value: string): number | undefined {
  const found = /^-(\d+)([smhdw])$/.exec(value);
  return found ? Number(found[1]) * MINUTES[found[2]!]! : undefined;
}

function termOf(field: PeriodField, id: string): string {
  return `${field}${id.startsWith("-") ? ">" : ":"}${id}`;
}

/** Sets the period of a field in a filter text. An empty id removes it. */
export function withPeriod(q: string, field: PeriodField, id: string): string {
  return withField(q, field, id === "" ? "" : termOf(field, id));
}

/** The bounds of a period as written in a filter text, or a day as a whole. */
interface Bounds {
  from?: string;
  to?: string;
  day?: string;
}

function boundsOf(q: string, field: PeriodField): Bounds {
  const bounds: Bounds = {};
  for (const word of words(q)) {
    const found = fieldOf(word) === field && /([:=]|[<>]=?)(.*)$/.exec(word);
    if (!found) continue;
    const [, operator, value] = found;
    bounds[operator!.startsWith(">") ? "from" : operator!.startsWith("<") ? "to" : "day"] = value!;
  }
  return bounds;
}

/** Returns the period that a filter text has for a field; undefined if it has none. Its id is empty for other ranges. */
export function periodOf(q: string, field: PeriodField): Period | undefined {
  const { from, to, day } = boundsOf(q, field);
  if (from === undefined && to === undefined && day === undefined) return undefined;
  if (to === undefined && (from === undefined || day === undefined)) {
    const value = day ?? from!;
    const ago = agoInMinutes(value);
    const known = PERIODS.find(({ id }) => (ago === undefined ? id === value : agoInMinutes(id) === ago));
    if (known) return known;
  }
  const title = [day, from && `since ${short(from)}`, to && `before ${short(to)}`].filter(Boolean).join(" ");
  return { id: "", title };
}

/** Returns the label of a term from the server, but describes periods as in their menu, and causes by their text. */
export function labelOf({ field, text, label }: Term): string {
  const period = field === "created" || field === "ended" ? periodOf(text, field) : undefined;
  return period ? `${field} ${period.title}` : (causeLabel(text) ?? label);
}

/** Formats `2026-12-23T22:00:00+01:00` as `2026-12-23 22:00`, and `-90m` as `90m ago`. */
function short(value: string): string {
  if (value.startsWith("-")) return `${value.slice(1)} ago`;
  // The server has written such a time, so it is not in the reader's zone.
  if (/\.\d+Z$/.test(value)) return `${value.slice(0, 19).replace("T", " ")} UTC`;
  return value.replace("T", " ").replace(/(:\d\d):00(\.\d+)?([+-]\d\d:\d\d|Z)$/, "$1");
}

/**
 * Sets a range in a filter text. The bounds are values of date fields, such as `2026-12-23T22:00`, or empty. Midnight is
 * written as a date, which the server reads in the time zone of the request.
 */
export function withRange(q: string, field: PeriodField, from: string, to: string, style: TimeStyle): string {
  const written = (value: string) =>
    value.endsWith("T00:00") ? value.slice(0, 10) : `${value}:00${offset(timeOfField(value, style), style)}`;
  const terms = [from && `${field}>=${written(from)}`, to && `${field}<${written(to)}`];
  return withField(q, field, terms.filter(Boolean).join(" "));
}

/** Returns the bounds of a period as values of date fields, to edit them. */
export function rangeOf(q: string, field: PeriodField, style: TimeStyle): { from: string; to: string } {
  const { from = "", to = "" } = boundsOf(q, field);
  const value = (bound: string) => {
    if (/^\d{4}-\d\d-\d\d$/.test(bound)) return `${bound}T00:00`;
    const at = Date.parse(bound);
    return Number.isNaN(at) || bound.startsWith("-") ? "" : absolute(at, style).slice(0, 16).replace(" ", "T");
  };
  return { from: value(from), to: value(to) };
}

/** Whether the meaning of a filter text depends on the time zone, as with dates, local times and `today`. */
export function hasDates(q: string): boolean {
  return words(q).some((word) => {
    const value = /^-?(?:created|ended)(?:[:=]|[<>]=?)(.+)/i.exec(unquoted(word))?.[1];
    return value !== undefined && !/^-|\d(Z|[+-]\d\d:\d\d)$/i.test(value);
  });
}

/** Returns the length of a period up to now in minutes. */
export function minutesOf(id: string, now: number, style: TimeStyle): number {
  if (id !== "today") return agoInMinutes(id) ?? 15;
  const [, hours, minutes] = / (\d\d):(\d\d)/.exec(absolute(now, style))!;
  return Math.max(1, Number(hours) * 60 + Number(minutes));
}
