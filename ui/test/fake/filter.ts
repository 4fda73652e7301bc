/** Parses filter texts like the server, as far as the tests need it. */
import { createHash } from "node:crypto";
import type { Failure, OrchestrationRow, Term } from "../../src/api/types";
import { unquoted } from "../../src/logic/filter";
import { dayOf, startOfDay } from "./zone";

export class BadFilter extends Error {}

export interface Filter {
  terms: Term[];
  matches: Test;
}

/** `failure` is that of the instance, with its causes. */
type Test = (row: OrchestrationRow, failure?: Failure) => boolean;

const UNITS: Record<string, number> = { s: 1e3, m: 6e4, h: 36e5, d: 864e5, w: 6048e5 };

/** `zone` is the time zone of dates. */
export function readFilter(text: string, now: number, zone = "UTC"): Filter {
  const words = text.match(/(?:[^\s"]|"(?:[^"\\]|\\.)*")+/gs) ?? [];
  const read = words.map((word) => readTerm(word, now, zone));
  return {
    terms: read.map(({ term }) => term),
    matches: (row, failure) => read.every(({ test }) => test(row, failure)),
  };
}

function readTerm(word: string, now: number, zone: string): { term: Term; test: Test } {
  if (word.startsWith("-")) {
    const { term, test } = readTerm(word.slice(1), now, zone);
    return { term: { ...term, text: word, label: `not ${term.label}` }, test: (row, failure) => !test(row, failure) };
  }
  const time = /^(created|ended)(:|[<>]=?)(.+)$/.exec(word);
  if (time) return readTime(word, time[1] as "created" | "ended", time[2]!, time[3]!, now, zone);
  const split = /^(\w+):(.*)$/.exec(word);
  if (!split)
    return {
      term: { field: "id", text: word, label: `id begins with ${word}` },
      test: (row) => row.instanceId.startsWith(word),
    };
  const field = split[1]! as Term["field"];
  const values = split[2]!.startsWith('"') ? [unquoted(split[2]!)] : split[2]!.split(",");
  const term: Term = { field, text: word, label: `${field} ${values.join(" or ")}` };
  switch (field) {
    case "id":
      return { term, test: (row) => values.some((value) => like(row.instanceId, value)) };
    case "status":
      return { term, test: (row) => values.some((value) => row.status.toLowerCase() === value.toLowerCase()) };
    case "name":
      return { term, test: (row) => values.some((value) => like(row.name, value)) };
    case "version":
      return {
        term,
        test: (row) => values.some((value) => (value === "none" ? !row.version : like(row.version ?? "", value))),
      };
    case "tag":
      return {
        term,
        test: (row) =>
          values.some((value) =>
            Object.entries(row.tags ?? {}).some(([key, tag]) => like(`${key}=${tag}`, value) || key === value),
          ),
      };
    case "error": {
      const wanted = values.join(",").toLowerCase();
      return { term, test: (_, failure) => errorsOf(failure).some((text) => text.toLowerCase().includes(wanted)) };
    }
    case "cause":
      return { term, test: (row) => row.cause !== undefined && values.includes(causeId(row.cause)) };
    case "attention":
      return {
        term,
        test: ({ attention: it }) =>
          it !== undefined && values.some((value) => ["any", it.reason, `${it.reason}=${it.name}`].includes(value)),
      };
    case "parent":
      return { term, test: (row) => row.parent === values[0] };
    case "root":
      return { term, test: (row) => !row.parent };
    default:
      throw new BadFilter(`“${word}”: there is no field “${field}”`);
  }
}

function readTime(
  word: string,
  field: "created" | "ended",
  operator: string,
  value: string,
  now: number,
  zone: string,
): { term: Term; test: Test } {
  const day = value === "today" ? dayOf(now, zone) : value === "yesterday" ? dayOf(now, zone, -1) : value;
  const isDay = /^\d{4}-\d\d-\d\d$/.test(day);
  const ago = /^-(\d+)([smhdw])$/.exec(value);
  const at = isDay ? startOfDay(day, zone) : ago ? now - Number(ago[1]) * UNITS[ago[2]!]! : Date.parse(value);
  if (Number.isNaN(at) || (operator === ":" && !isDay)) throw new BadFilter(`“${word}”: this is not a time`);
  const next = isDay ? startOfDay(dayOf(at + 36 * 36e5, zone), zone) : at;
  const isMet = (it: number) =>
    operator === ":" ? it >= at && it < next : operator.startsWith(">") ? it >= at : it < at;
  return {
    term: { field, text: word, label: `${field} ${operator === ":" ? "on" : operator} ${value}` },
    test: (row) => {
      const time = field === "created" ? row.createdAt : row.completedAt;
      return time !== undefined && isMet(Date.parse(time));
    },
  };
}

export function causeId(cause: string): string {
  return createHash("sha256").update(cause).digest("hex").slice(0, 12);
}

/** Returns type and message of a failure and of its causes. */
export function errorsOf(failure: Failure | undefined): string[] {
  return failure ? [`${failure.type}: ${failure.message}`, ...errorsOf(failure.inner)] : [];
}

function like(text: string, pattern: string): boolean {
  return pattern.endsWith("*") ? text.startsWith(pattern.slice(0, -1)) : text === pattern;
}
