/** The option of a batch retry to fire timers that are not known to be a backoff. */
import type { OrchestrationRow } from "../api/types";
import { Check } from "../parts/Field";

interface Props {
  /** Some of the selected instances. */
  sample: OrchestrationRow[];
  value: boolean;
  onChange: (value: boolean) => void;
}

export function ForceRetry({ sample, value, onChange }: Props) {
  // The server recognizes a backoff by comparing it with the earlier ones.
  const isEarly = sample.some(({ lastError }) => lastError !== undefined && lastError.failures <= 2);
  return (
    <>
      <Check label="Force: fire every timer that follows a failure" value={value} onChange={onChange} />
      {(value || isEarly) && (
        <p className="note warning" role="status">
          {value
            ? "If your code handled the error and is waiting on purpose, it will continue too early."
            : "Steps that have failed only once or twice are usually skipped unless you select Force."}
        </p>
      )}
    </>
  );
}
