/** The time axis. Dragging over it zooms to the selected period. */
import { type PointerEvent, useLayoutEffect, useRef, useState } from "react";
import { type Scale, ticks } from "../logic/scale";
import { duration } from "../logic/time";
import type { View } from "./view";

/** Width of a tick mark with its label, in pixels. */
const TICK_WIDTH = 78;
/** Minimum length of a drag, as a fraction of the width. Shorter ones count as clicks. */
const DRAG_LEAST = 0.01;

export function Axis({ line, view }: { line: Scale; view: View }) {
  const plot = useRef<HTMLDivElement>(null);
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([entry]) => setWidth(entry!.contentRect.width));
    observer.observe(plot.current!);
    return () => observer.disconnect();
  }, []);
  const [drag, setDrag] = useState<{ a: number; b: number }>();
  const at = (event: PointerEvent) => {
    const box = plot.current!.getBoundingClientRect();
    return Math.min(1, Math.max(0, (event.clientX - box.left) / box.width));
  };
  const begin = (event: PointerEvent) => {
    plot.current!.setPointerCapture(event.pointerId);
    setDrag({ a: at(event), b: at(event) });
  };
  const finish = () => {
    if (!drag) return;
    const [a, b] = [Math.min(drag.a, drag.b), Math.max(drag.a, drag.b)];
    const part = view.to - view.from;
    if (b - a > DRAG_LEAST) view.show(view.from + a * part, view.from + b * part);
    setDrag(undefined);
  };
  const marks = ticks(line, view.from, view.to, Math.max(2, Math.floor(width / TICK_WIDTH)));
  const labels = marks.map(({ time }) => (time === line.start ? "0" : round(duration(time - line.start))));
  return (
    <div className="tl-axis">
      <div
        className="tl-plot"
        ref={plot}
        title="Drag to zoom in"
        onPointerDown={begin}
        onPointerMove={(event) => drag && setDrag({ ...drag, b: at(event) })}
        onPointerUp={finish}
      >
        {marks.map(({ time, part }, index) => (
          <span key={time} style={{ left: `${view.place(part) * 100}%` }}>
            {labels[index] !== labels[index - 1] && labels[index]}
          </span>
        ))}
        {line.folds.map((fold) => (
          <i
            key={fold.from}
            className="tl-fold"
            style={{ left: `${view.place(fold.at) * 100}%` }}
            title={`${duration(fold.to - fold.from)} idle, folded`}
          />
        ))}
        {drag && (
          <i
            className="tl-drag"
            style={{ left: `${Math.min(drag.a, drag.b) * 100}%`, width: `${Math.abs(drag.b - drag.a) * 100}%` }}
          />
        )}
      </div>
      <b className="tl-took tl-wait">Queue time</b>
      <b className="tl-took">
        At <span>the </span>worker
      </b>
    </div>
  );
}

/** Removes trailing zeros: `2 s` and `1.6 s` instead of `2.00 s` and `1.60 s`. */
function round(text: string): string {
  return text.includes(".") ? text.replace(/\.?0+(?= )/, "") : text;
}
