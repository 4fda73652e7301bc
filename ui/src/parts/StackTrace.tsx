/** A stack trace that begins with the frames of the user's own code. The original text is folded below them. */
import { useMemo } from "react";
import { ownFrames } from "../logic/stack";

/** Maximum number of frames outside the fold. */
const FRAMES_MAX = 5;

/** With `isMain`, a trace without such frames is unfolded. */
export function StackTrace({ trace, isMain = false }: { trace: string; isMain?: boolean }) {
  const own = useMemo(() => ownFrames(trace).slice(0, FRAMES_MAX), [trace]);
  return (
    <div className="trace">
      {own.length > 0 && <pre className="own">{own.join("\n")}</pre>}
      <details open={isMain && own.length === 0}>
        <summary>{own.length > 0 ? "Full stack trace" : "Stack trace"}</summary>
        <pre tabIndex={0}>{trace}</pre>
      </details>
    </div>
  );
}
