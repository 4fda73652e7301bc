/** A small chart without axes. Its figure stands beside it, so screen readers skip it. */
import type { Values } from "../api/types";
import { barsPath, linePath, sums } from "../logic/spark";

const BARS = 30;

export function SparkBars({ values }: { values: Values }) {
  return (
    <Frame>
      <path className="bars" d={barsPath(sums(values, BARS))} />
    </Frame>
  );
}

/** `second` is drawn dashed, on the same scale. */
export function SparkLine({ values, second = [] }: { values: Values; second?: Values }) {
  const top = Math.max(...[...values, ...second].map((value) => value ?? 0));
  return (
    <Frame>
      <path className="area" d={linePath(values, top, true)} />
      <path d={linePath(values, top, false)} />
      <path className="second" d={linePath(second, top, false)} />
    </Frame>
  );
}

function Frame({ children }: { children: React.ReactNode }) {
  return (
    <svg className="spark" viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
      {children}
    </svg>
  );
}
