/** Preferences of the user, stored in the browser. Filters and other state of a page belong in its URL instead. */
import { useSyncExternalStore } from "react";
import type { TimeStyle } from "./time";
import type { SavedView } from "./views";

interface Preferences {
  theme: "system" | "light" | "dark";
  time: TimeStyle;
  /** The task hub that was shown last; empty at the first visit. */
  hub: string;
  /** The period that was last chosen for the overview; empty if none was. */
  period: string;
  /** Hidden columns of the list. */
  hidden: string[];
  live: boolean;
  /** Named filters of the list. */
  views: SavedView[];
}

const DEFAULTS: Preferences = {
  theme: "system",
  time: "relative",
  hub: "",
  period: "",
  hidden: ["updated"],
  live: true,
  views: [],
};

const listeners = new Set<() => void>();
const cache = new Map<keyof Preferences, unknown>();

function read<K extends keyof Preferences>(key: K): Preferences[K] {
  if (!cache.has(key)) cache.set(key, stored(key) ?? DEFAULTS[key]);
  return cache.get(key) as Preferences[K];
}

function stored<K extends keyof Preferences>(key: K): Preferences[K] | undefined {
  try {
    const text = localStorage.getItem(`longhaul.${key}`);
    if (text === null) return undefined;
    return (typeof DEFAULTS[key] === "string" ? text : JSON.parse(text)) as Preferences[K];
  } catch {
    return undefined;
  }
}

export function prefer<K extends keyof Preferences>(key: K, value: Preferences[K]): void {
  cache.set(key, value);
  try {
    localStorage.setItem(`longhaul.${key}`, typeof value === "string" ? value : JSON.stringify(value));
  } catch {
    // Storage is disabled: the preference lasts until the page is closed.
  }
  if (key === "theme") applyTheme(value as Preferences["theme"]);
  for (const listener of listeners) listener();
}

export function usePreference<K extends keyof Preferences>(key: K): Preferences[K] {
  return useSyncExternalStore(subscribe, () => read(key));
}

function subscribe(listener: () => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

function applyTheme(theme: Preferences["theme"]): void {
  if (theme === "system") delete document.documentElement.dataset.theme;
  else document.documentElement.dataset.theme = theme;
}
