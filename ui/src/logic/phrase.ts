/** Prepares the server's texts for people. They come in parts, so that nothing in them has to be parsed. */
import type { PhrasePart } from "../api/types";

/** Characters that are not seen as themselves: they control, change the direction of text, or are blank. */
export const HIDDEN = /[\p{Cc}\p{Bidi_Control}\u2028\u2029\u2060-\u2065\u115f\u1160\u200b\u3164\ufeff\uffa0]/gu;

/** Returns the parts of a text. They are optional in the API, and nothing in a text without them is a command. */
export function partsOf(text: string, parts: PhrasePart[] | undefined): PhrasePart[] {
  return parts?.length ? parts : [{ kind: "text", text }];
}

/** Returns a text with its hidden characters as escapes. In prose, line ends and tabs are white space, and stay. */
export function visible(text: string, as: "name" | "prose"): string {
  return text.replace(HIDDEN, (it) =>
    as === "prose" && "\t\n\r".includes(it) ? it : `\\u${it.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

/** Whether a name can stand in a sentence without quotation marks. */
export function isOneWord(name: string): boolean {
  return /^[!-~\p{L}\p{N}]+$/u.test(name) && !/["`\\]/.test(name) && name.search(HIDDEN) < 0;
}

/** Returns a text with a capital letter and a full stop. */
export function sentence(text: string): string {
  const whole = text.trim();
  return capitalised(whole) + (whole === "" || hasEnd(whole) ? "" : ".");
}

/** Returns parts as a sentence. Names keep their case. A command after a colon gets no full stop, which would be copied. */
export function asSentence(parts: PhrasePart[]): PhrasePart[] {
  const [before, last] = [parts.at(-2), parts.at(-1)];
  const isOffered = last?.kind === "command" && before?.text.endsWith(": ");
  const isEnded = !last?.text || (last.kind !== "name" && last.kind !== "command" && hasEnd(last.text));
  const begun = asHeading(parts);
  return isOffered || isEnded ? begun : [...begun, { kind: "text", text: "." }];
}

function hasEnd(text: string): boolean {
  return /[.!?:…”"]$/.test(text);
}

function capitalised(text: string): string {
  // A first word such as `n3` or `longhaul-0` is a name, which keeps its case.
  return /^\S*[\d_]/.test(text) ? text : text.charAt(0).toUpperCase() + text.slice(1);
}

/** Returns the parts with a capital letter, unless they begin with the text of a user. */
export function asHeading(parts: PhrasePart[]): PhrasePart[] {
  return parts.map((part, place) =>
    place === 0 && part.kind === "text" ? { ...part, text: capitalised(part.text) } : part,
  );
}
