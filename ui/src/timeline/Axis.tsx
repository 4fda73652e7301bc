/** The time axis. Dragging over it zooms to the selected period. */
import { type PointerEvent, useLayoutEffect, useRef, useState } from "react";
import type { Scale } from "../logic/scale";
import { duration } from "../logic/time";
import { span } from "./Bars";
import type { View } from "./view";

/** Minimum length of a drag, as a fraction of the width. Shorter ones count as clicks. */
const DRAG_LEAST = 0.01;

const LEGEND: [title: string, kind: string, tone?: string][] = [
  ["Queued", "queued"],
  ["Executing", "", "completed"],
  ["Failed", "", "failed"],
  ["Timer", "pause"],
  ["Child", "child", "completed"],
];

interface Props {
  line: Scale;
  view: View;
  marks: { time: number; part: number }[];
  /** Reports the width of the axis in pixels. */
  onWidth: (width: number) => void;
}

export function Axis({ line, view, marks, onWidth }: Props) {
  const plot = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([entry]) => onWidth(entry!.contentRect.width));
    observer.observe(plot.current!);
    return () => observer.disconnect();
  }, [onWidth]);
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
  const labels = marks.map(({ time }) => (time === line.start ? "0" : round(duration(time - line.start))));
  return (
    <div className="step axis">
      <div className="legend" aria-hidden="true">
        {LEGEND.map(([title, kind, tone]) => (
          <span key={title} className="row">
            <span className={`bar ${kind}`} data-tone={tone} />
            {title}
          </span>
        ))}
      </div>
      <div
        className="track"
        ref={plot}
        title="Drag to zoom in"
        onPointerDown={begin}
        onPointerMove={(event) => drag && setDrag({ ...drag, b: at(event) })}
        onPointerUp={finish}
      >
        {marks.map(({ time, part }, index) => (
          <span key={time} style={span(view.place(part) * 100)}>
            {labels[index] !== labels[index - 1] && labels[index]}
          </span>
        ))}
        {line.folds.map((fold) => (
          <i
            key={fold.from}
            className="folded"
            style={span(view.place(fold.at) * 100)}
            title={`${duration(fold.to - fold.from)} idle, folded`}
          />
        ))}
        {drag && <i className="dragged" style={span(Math.min(drag.a, drag.b) * 100, Math.max(drag.a, drag.b) * 100)} />}
      </div>
      <span className="number">Took</span>
    </div>
  );
}

/** Removes trailing zeros: `2 s` and `1.6 s` instead of `2.00 s` and `1.60 s`. */
function round(text: string): string {
  return text.includes(".") ? text.replace(/\.?0+(?= )/, "") : text;
}
