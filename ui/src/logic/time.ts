/** Formats times and durations. Pure functions: the current time is an argument. */

export type TimeStyle = "relative" | "local" | "utc";

const SECOND = 1_000;
const MINUTE = 60 * SECOND;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

/** Formats a duration with at most two units, such as `1.24 s`, `3 min 4 s` or `3 days 4 h`. Always rounds down. */
export function duration(ms: number): string {
  const length = Math.max(0, ms);
  if (length < 1) return "<1 ms";
  if (length < SECOND) return `${Math.floor(length)} ms`;
  if (length < 10 * SECOND) return `${(Math.floor(length / 10) / 100).toFixed(2)} s`;
  if (length < MINUTE) return `${(Math.floor(length / 100) / 10).toFixed(1)} s`;
  if (length < HOUR) return two(length, MINUTE, "min", SECOND, "s");
  if (length < DAY) return two(length, HOUR, "h", MINUTE, "min");
  return two(length, DAY, length < 2 * DAY ? "day" : "days", HOUR, "h");
}

function two(ms: number, big: number, bigUnit: string, small: number, smallUnit: string): string {
  const rest = Math.floor((ms % big) / small);
  return `${Math.floor(ms / big)} ${bigUnit}${rest > 0 ? ` ${rest} ${smallUnit}` : ""}`;
}

/** Formats a time relative to now with one unit, such as `now`, `12 s ago` or `in 3 h`. */
export function relative(at: number, now: number): string {
  const length = Math.abs(now - at);
  if (length < SECOND) return "now";
  // Days are rounded to the nearest, so that a new 14-day timer is not due in 13.
  const words = oneUnit(at > now && length >= 2 * DAY ? length + DAY / 2 : length);
  return at > now ? `in ${words}` : `${words} ago`;
}

/** Formats a duration with one unit, such as `12 s`, `3 min`, `5 h` or `9 days`. */
export function oneUnit(ms: number): string {
  if (ms < MINUTE) return `${Math.floor(ms / SECOND)} s`;
  if (ms < HOUR) return `${Math.floor(ms / MINUTE)} min`;
  if (ms < 2 * DAY) return `${Math.floor(ms / HOUR)} h`;
  return `${Math.floor(ms / DAY)} days`;
}

/** Returns the name of the time zone in which times are shown: UTC, or that of the browser. */
export function zoneOf(style: TimeStyle): string {
  return style === "utc" ? "UTC" : Intl.DateTimeFormat().resolvedOptions().timeZone || "UTC";
}

/** Returns the difference to UTC at a time, such as `+01:00`. */
export function offset(at: number, style: TimeStyle): string {
  const minutes = style === "utc" ? 0 : -new Date(at).getTimezoneOffset();
  const [hours, rest] = [Math.floor(Math.abs(minutes) / 60), Math.abs(minutes) % 60];
  return `${minutes < 0 ? "-" : "+"}${String(hours).padStart(2, "0")}:${String(rest).padStart(2, "0")}`;
}

/** Returns the time of a date field, whose values have no time zone. */
export function timeOfField(value: string, style: TimeStyle): number {
  return Date.parse(style === "utc" ? `${value}Z` : value);
}

/** Formats a time with milliseconds and its difference to UTC, such as `2026-12-18 01:45:00.007 UTC+01:00`. */
export function exact(at: number, style: TimeStyle): string {
  const difference = offset(at, style);
  return `${absolute(at, style, true)} UTC${difference === "+00:00" ? "" : difference}`;
}

/** Formats a time as the command line does, such as `2026-12-18 01:45:00+01:00` or `2026-12-18 00:45:00 UTC`. */
export function zoned(at: number, style: TimeStyle, millis = false): string {
  return absolute(at, style, millis) + zoneSuffix(at, style);
}

/** Returns what follows a time of day to name its zone: the offset, or a space and `UTC`. */
export function zoneSuffix(at: number, style: TimeStyle): string {
  const difference = offset(at, style);
  return difference === "+00:00" ? " UTC" : difference;
}

/** Returns the value of a date field for a time that the dashboard or the command line has printed, if the text is one. */
export function fieldOfPrinted(text: string, style: TimeStyle): string | undefined {
  const found = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(?::[\d.]+)? ?(?:Z|UTC|(?:UTC)?([+-]\d\d:\d\d))$/.exec(text.trim());
  const at = found ? Date.parse(`${found[1]}T${found[2]}${found[3] ?? "Z"}`) : NaN;
  return Number.isNaN(at) ? undefined : absolute(at, style).slice(0, 16).replace(" ", "T");
}

/** Formats a time as `2026-12-18 01:45:00`, in the browser's time zone or in UTC, optionally with milliseconds. */
export function absolute(at: number, style: TimeStyle, millis = false): string {
  const shifted = style === "utc" ? at : at - new Date(at).getTimezoneOffset() * MINUTE;
  const text = new Date(shifted).toISOString().replace("T", " ");
  return millis ? text.slice(0, 23) : text.slice(0, 19);
}

/** Formats an interval in the longest unit that divides it, such as `every 5 minutes` or `every 90 seconds`. */
export function interval(seconds: number): string {
  const units: [number, string][] = [
    [86_400, "day"],
    [3_600, "hour"],
    [60, "minute"],
    [1, "second"],
  ];
  for (const [size, unit] of units) {
    if (seconds >= size && seconds % size === 0) {
      const many = seconds / size;
      return many === 1 ? `every ${unit}` : `every ${many} ${unit}s`;
    }
  }
  return `every ${seconds} seconds`;
}

/** Formats the ticks of a time axis, with seconds unless all are whole minutes. */
export function tickLabels(times: number[], style: TimeStyle): string[] {
  const end = times.every((time) => time % MINUTE === 0) ? 16 : 19;
  return times.map((time) => absolute(time, style).slice(11, end));
}
