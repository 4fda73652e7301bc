/** Remembers the texts of the causes that this tab has seen, because a filter term has only the id of its cause. */
import type { Cause } from "../api/types";
import { words } from "./filter";

const REMEMBERED_MAX = 1_000;
const texts = new Map<string, string>();

/** Returns the term that names a cause, without the further terms of its filter, which name the counted period. */
export function causeTerm({ q }: Cause): string {
  return words(q)[0] ?? q;
}

/** Whether several causes look the same, because the caller cannot read their messages. */
export function differOnlyInHiddenMessages(causes: Pick<Cause, "cause" | "errorType">[]): boolean {
  const redacted = causes.filter(({ cause, errorType }) => cause === (errorType ?? "(hidden)"));
  return new Set(redacted.map(({ cause }) => cause)).size < redacted.length;
}

/** Remembers the causes in a response, and returns the response. */
export function rememberCauses<Response extends { causes?: Cause[] }>(response: Response): Response {
  if (texts.size > REMEMBERED_MAX) texts.clear();
  for (const one of response.causes ?? []) texts.set(causeTerm(one), one.cause);
  return response;
}

/** Returns the label of a term such as `cause:1f3a` or `-cause:1f3a`, if its cause is known. */
export function causeLabel(term: string): string | undefined {
  const text = texts.get(term.replace(/^-/, ""));
  return text && `${term.startsWith("-") ? "not " : ""}cause ${text}`;
}
