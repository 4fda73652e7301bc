/** The visible part of a timeline, and its controls: buttons, a slider, and the mouse wheel with Ctrl. */
import { useCallback, useMemo, useState, type WheelEvent } from "react";
import type { Scale } from "../logic/scale";
import { Check } from "../parts/Field";

export interface View {
  /** Bounds of the visible part, as fractions of the whole. */
  from: number;
  to: number;
  /** Whether idle time is folded; undefined if the user has not chosen. */
  fold: boolean | undefined;
  setFold: (fold: boolean) => void;
  /** Converts a position on the whole timeline to one in the view, where 0 is the left and 1 the right edge. */
  place: (part: number) => number;
  show: (from: number, to: number) => void;
  zoom: (factor: number, around?: number) => void;
  onWheel: (event: WheelEvent) => void;
}

/** Smallest visible part, as a fraction of the whole. */
const CLOSEST = 0.0002;

export function useView(): View {
  const [{ from, to }, setRange] = useState({ from: 0, to: 1 });
  const [fold, setFold] = useState<boolean>();

  const show = useCallback((a: number, b: number) => {
    const width = Math.min(1, Math.max(CLOSEST, b - a));
    const left = Math.min(1 - width, Math.max(0, a));
    setRange({ from: left, to: left + width });
  }, []);

  return useMemo(() => {
    const width = to - from;
    const zoom = (factor: number, around = 0.5) => {
      const center = from + around * width;
      show(center - around * width * factor, center + (1 - around) * width * factor);
    };
    const onWheel = (event: WheelEvent) => {
      const plot = event.currentTarget.querySelector(".tl-plot")?.getBoundingClientRect();
      if (!plot) return;
      if (event.ctrlKey || event.metaKey)
        zoom(event.deltaY > 0 ? 1.25 : 0.8, Math.min(1, Math.max(0, (event.clientX - plot.left) / plot.width)));
      else if (event.deltaX !== 0 && width < 1)
        show(from + (event.deltaX / plot.width) * width, to + (event.deltaX / plot.width) * width);
    };
    return { from, to, fold, setFold, place: (part: number) => (part - from) / width, show, zoom, onWheel };
  }, [from, to, fold, show]);
}

interface ControlsProps {
  view: View;
  line: Scale;
  /** Whether any bar shows its time in the queue. */
  queued: boolean;
  /** Whether it is not known for some bars when a worker received the work. */
  unknown: boolean;
  /** Whether there are calls of sub-orchestrations or entities. */
  called: boolean;
}

export function ViewControls({ view, line, queued, unknown, called }: ControlsProps) {
  const width = view.to - view.from;
  return (
    <div className="tl-controls">
      <span className="legend" aria-hidden="true">
        {queued && (
          <span>
            <i className="tl-queued" /> queued
          </span>
        )}
        {(queued || !unknown) && (
          <span>
            <i className="tl-ran" /> at the worker
          </span>
        )}
        {unknown && (
          <span>
            <i className="tl-unknown" /> queued or at the worker
          </span>
        )}
        {called && (
          <span>
            <i className="tl-called" /> sub-orchestration or entity
          </span>
        )}
        <span>
          <i className="tl-waits" /> waiting
        </span>
      </span>
      <span className="grow" />
      {width < 1 && (
        <input
          type="range"
          aria-label="Visible part"
          min={0}
          max={1 - width}
          step={width / 20}
          value={view.from}
          onChange={(event) => view.show(Number(event.target.value), Number(event.target.value) + width)}
        />
      )}
      <Check label="Fold idle time" value={view.fold ?? line.folds.length > 0} onChange={view.setFold} />
      <span className="choices" role="group" aria-label="Zoom">
        <button type="button" aria-label="Zoom out" onClick={() => view.zoom(2)}>
          −
        </button>
        <button type="button" onClick={() => view.show(0, 1)}>
          Fit
        </button>
        <button type="button" aria-label="Zoom in" onClick={() => view.zoom(0.5)}>
          +
        </button>
      </span>
    </div>
  );
}
