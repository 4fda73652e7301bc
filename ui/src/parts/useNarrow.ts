/** Follows the size of the window, for layouts that CSS alone cannot change. */
import { useSyncExternalStore } from "react";

/** Width in pixels below which the styles have the layout for phones. */
const PHONE = 760;

function subscribe(listener: () => void): () => void {
  window.addEventListener("resize", listener);
  return () => window.removeEventListener("resize", listener);
}

/** Returns whether the window has less than `width` pixels. */
export function useNarrow(width = PHONE): boolean {
  return useSyncExternalStore(subscribe, () => window.matchMedia(`(width < ${width}px)`).matches);
}

/** Returns whether the window is wide but short, like that of a small laptop. The styles have the same condition. */
export function useShort(): boolean {
  return useSyncExternalStore(subscribe, () => window.matchMedia("(width >= 1100px) and (height < 780px)").matches);
}
