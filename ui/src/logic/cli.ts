/** Builds the `longhaul` command that is equivalent to a dialog, quoted for a POSIX shell. */
import { readJson } from "./json";
import { HIDDEN } from "./phrase";

/** Value of an option. An array repeats the option. */
export type Option = string | string[] | boolean | undefined;

/** Returns the command line. `subjects` are user data; if one looks like an option, `--` precedes them. */
export function command(verb: string, subjects: string[], options: Record<string, Option> = {}): string {
  const flags = Object.entries(options).flatMap(([name, value]) => {
    if (value === undefined || value === false || value === "") return [];
    if (value === true) return [`--${name}`];
    return [value].flat().map((one) => `--${name}=${quote(one)}`);
  });
  const words = subjects.map(quote);
  const ambiguous = subjects.some((subject) => subject.startsWith("-"));
  return ["longhaul", verb, ...(ambiguous ? [...flags, "--", ...words] : [...words, ...flags])].join(" ");
}

/** Returns the options for an input. The command accepts other text than JSON only with `--raw`. */
export function inputOptions(input: string): Record<string, Option> {
  if (readJson(input) === undefined) return { input, raw: input.trim() !== "" };
  // In JSON, these characters occur only between values, where a space means the same.
  return { input: input.replace(/[\t\n\r]/g, " ") };
}

/** Sets the time zone in which the command understands dates; by default, it is that of the terminal. */
export function inZone(zone: string | undefined, line: string): string {
  return zone === undefined ? line : `TZ=${quote(zone)} ${line}`;
}

/**
 * Returns a text as one word. Hidden characters are written as escapes in `$'…'`, because a terminal would act on them
 * while the command is pasted, even between quotes. NUL is replaced, because no argument can hold it.
 */
export function quote(word: string): string {
  if (/^[\w@%+=:,./-]+$/.test(word)) return word;
  if (word.search(HIDDEN) < 0) return `'${word.replaceAll("'", `'\\''`)}'`;
  return `$'${word.replaceAll("\0", "\ufffd").replace(/['\\]/g, octal).replace(HIDDEN, octal)}'`;
}

function octal(character: string): string {
  const bytes = [...new TextEncoder().encode(character)];
  return bytes.map((byte) => `\\${byte.toString(8).padStart(3, "0")}`).join("");
}
