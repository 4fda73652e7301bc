/** Addresses keys in the API. */
import { path } from "../api/client";
import type { Key } from "../api/types";

/** Browsers remove `.` and `..` from paths, so keys that earlier releases created with those names go by their IDs. */
export function pathOfKey({ id, name }: Key): string {
  return path("keys", /^\.\.?$/.test(name) ? id : name);
}
