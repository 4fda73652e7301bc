/** Shows the clock of a task hub on a development server that skips time. */
import { useQuery } from "@tanstack/react-query";
import { hubs } from "../api/queries";
import { duration } from "../logic/time";

/** A note for all pages of a task hub once its clock is ahead. */
export function HubClockNote({ hub }: { hub: string }) {
  const clock = useQuery(hubs).data?.items.find(({ name }) => name.toLowerCase() === hub.toLowerCase())?.clock;
  if (!clock?.offsetMs) return null;
  return (
    <div className="note" role="status">
      <span className="wrap">
        <strong>The clock of this task hub is {duration(clock.offsetMs)} ahead.</strong> Orchestrations and their timers
        use this clock. Instance dates use the real time.
      </span>
    </div>
  );
}
