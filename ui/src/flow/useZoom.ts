/** The zoom of the flow. Until the user zooms, it follows the sizes of the drawing and of the window. */
import { type RefObject, useEffect, useLayoutEffect, useRef, useState } from "react";

const [SMALLEST, LARGEST, STEP] = [0.2, 1.4, 0.2];
/** The smallest zoom at which the names of steps can be read. */
const LEGIBLE = 0.55;

/** `legible` fits the whole drawing if it stays legible, and otherwise its width. `whole` always fits all of it. */
type Zoom = number | "legible" | "whole";

/** `content` must be another object whenever the drawing may have another size. */
export function useZoom(canvas: RefObject<HTMLElement | null>, content: object) {
  const [zoom, setZoom] = useState<Zoom>("legible");
  const [resizes, setResizes] = useState(0);
  const applied = useRef(1);
  useEffect(() => {
    // The parent keeps its size when scroll bars come and go.
    const observer = new ResizeObserver(() => setResizes((count) => count + 1));
    observer.observe(canvas.current!.parentElement!);
    return () => observer.disconnect();
  }, [canvas]);
  // The style is set directly, so that boxes which scroll into view find their final places.
  useLayoutEffect(() => {
    const element = canvas.current!;
    applied.current = typeof zoom === "number" ? zoom : fitted(element, zoom);
    element.style.setProperty("--zoom", String(applied.current));
  }, [canvas, zoom, resizes, content]);
  const change = (by: number) => setZoom(Math.min(LARGEST, Math.max(SMALLEST, applied.current + by)));
  const fit = () => (setZoom("whole"), setResizes(resizes + 1));
  return { zoomIn: () => change(STEP), zoomOut: () => change(-STEP), fit };
}

function fitted(canvas: HTMLElement, mode: "legible" | "whole"): number {
  canvas.style.setProperty("--zoom", "1");
  const drawing = canvas.firstElementChild!.getBoundingClientRect();
  const { paddingLeft, paddingRight, paddingTop, paddingBottom } = getComputedStyle(canvas);
  const width = (canvas.clientWidth - parseFloat(paddingLeft) - parseFloat(paddingRight)) / drawing.width;
  const height = (canvas.clientHeight - parseFloat(paddingTop) - parseFloat(paddingBottom)) / drawing.height;
  // Borders do not shrink below one pixel, so a small drawing needs a little more room.
  const whole = Math.min(1, 0.96 * Math.min(width, height));
  if (mode === "whole" || whole >= LEGIBLE) return Math.max(SMALLEST, whole);
  return Math.max(2 * SMALLEST, Math.min(1, 0.98 * width));
}
