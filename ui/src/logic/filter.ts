/** Reads and writes filter texts, such as `status:failed name:Order* created>-1h`. The server parses them. */
import type { Order, Term } from "../api/types";

const PASTED_TIME = /-?(?:created|ended)[<>]=?[\d-]{10}\s+\d\d?:\S+(?:\s+(?:UTC|[+-]\d\d)[+\d:-]*(?!\S))?/;
const OTHER_QUOTES = /[^\s"]*?[:=<>,]['‘“„«`].*?['’”“»`](?=[\s,*]|$)\S*/;
const PLAIN = /(?:[^\s"]|"(?:[^"\\]|\\.)*"|")+/;
const WORD = new RegExp([PASTED_TIME, OTHER_QUOTES, PLAIN].map(({ source }) => source).join("|"), "gis");

/** Splits a filter text at spaces outside of quotes and times. */
export function words(q: string): string[] {
  return q.match(WORD) ?? [];
}

/** Returns the field of a word in lower case, such as `status` or `-status`; undefined for the beginning of an id. */
export function fieldOf(word: string): string | undefined {
  return /^(-?(?:last-error|\w+))[:=<>]/i.exec(word)?.[1]!.toLowerCase();
}

/** Returns a term for an exact value, quoted unless it is a plain word. */
export function term(field: string, value: string): string {
  return `${field}:${/^[\p{L}\d][\p{L}\d._-]*$/u.test(value) ? value : `"${value.replace(/["\\]/g, "\\$&")}"`}`;
}

/** Removes quotes and escapes from a word of a filter text. */
export function unquoted(word: string): string {
  return word.replace(/\\(.)|"/gs, "$1");
}

/** Returns a term for a prefix. The star is a wildcard only outside of quotes. */
export function beginning(field: string, value: string): string {
  return `${term(field, value)}*`;
}

/** Returns the filter without one of its terms. */
export function without(terms: Term[], index: number): string {
  return terms
    .filter((_, at) => at !== index)
    .map(({ text }) => text)
    .join(" ");
}

/** Adds terms to a filter text, unless it has them already. */
export function withTerms(q: string, more: string): string {
  const known = words(q);
  return [...known, ...words(more).filter((word) => !known.includes(word))].join(" ");
}

/** Replaces all terms of a field. Without new terms, it removes them. */
export function withField(q: string, field: string, terms = ""): string {
  const rest = words(q).filter((word) => fieldOf(word) !== field);
  return [...rest, terms].join(" ").trim();
}

/** Returns the statuses in a filter text, in lower case. */
export function statusesOf(q: string): string[] {
  const found = words(q).find((word) => fieldOf(word) === "status");
  return found ? found.slice("status:".length).toLowerCase().split(",") : [];
}

/** Sets the status in a filter text, or removes it if it was already the only one. */
export function withStatus(q: string, status: string): string {
  const current = statusesOf(q);
  const isSame = current.length === 1 && current[0] === status.toLowerCase();
  return withField(q, "status", isSame ? "" : `status:${status.toLowerCase()}`);
}

/** The terms for all instances that need attention, and for those that have not ended. */
export const ANY_ATTENTION = "attention:any";
export const NOT_ENDED = "status:pending,running,suspended";

/** The term for all instances that are retrying a step. */
export const ANY_LAST_ERROR = "last-error:*";

/** Whether a filter text selects instances that are retrying a step. */
export function hasLastError(q: string): boolean {
  return words(q).some((word) => fieldOf(word) === "last-error");
}

/** Whether a filter text selects instances that need attention. */
export function hasAttention(q: string): boolean {
  return words(q).some((word) => fieldOf(word) === "attention");
}

/** Whether the list of a filter text has sub-orchestrations in any case. It is often one of them that needs attention. */
export function includesChildren(q: string): boolean {
  return hasAttention(q) || hasLastError(q) || words(q).some((word) => /^(parent[:=]|root[:=](false|no)$)/i.test(word));
}

/** Returns the filter for the rows of a list. An order by the end leaves out those that have not ended. */
export function shownBy(q: string, order: Order | undefined): string {
  const isNarrower = order?.endsWith("ended") && !words(q).some((word) => fieldOf(word) === "ended");
  return isNarrower ? withTerms(q, `-${NOT_ENDED}`) : q;
}
