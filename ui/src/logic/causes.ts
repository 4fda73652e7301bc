/** Remembers the texts of the causes that this tab has seen, because a filter term has only the id of its cause. */
import type { Cause } from "../api/types";

const REMEMBERED_MAX = 1_000;
const texts = new Map<string, string>();

/** Remembers the causes in a response, and returns the response. */
export function rememberCauses<Response extends { causes?: Cause[] }>(response: Response): Response {
  if (texts.size > REMEMBERED_MAX) texts.clear();
  for (const { q, cause } of response.causes ?? []) texts.set(q, cause);
  return response;
}

/** Returns the label of a term such as `cause:1f3a` or `-cause:1f3a`, if its cause is known. */
export function causeLabel(term: string): string | undefined {
  const text = texts.get(term.replace(/^-/, ""));
  return text && `${term.startsWith("-") ? "not " : ""}cause ${text}`;
}
