/** The periods of the overview, as a row of toggle buttons. */
import { RECENT } from "../logic/address";

const LABELS: Record<string, string> = {
  "-15m": "15 min",
  "-1h": "1 h",
  "-24h": "24 h",
  today: "Today",
  "-7d": "7 days",
};

export function PeriodSegments({ value, onChoose }: { value: string; onChoose: (id: string) => void }) {
  return (
    <div className="segments" role="group" aria-label="Period">
      {RECENT.map(({ id, title }) => (
        <button key={id} type="button" title={title} aria-pressed={id === value} onClick={() => onChoose(id)}>
          {LABELS[id] ?? title}
        </button>
      ))}
    </div>
  );
}
