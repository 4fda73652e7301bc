/** The slots of a worker, and the work that it accepts. */
import type { NameFilter, Worker, WorkKind } from "../api/types";
import { compact } from "../logic/numbers";
import { Gauge } from "../parts/Gauge";

/** Used and total slots of a worker for one kind of work, and its occupied slots or its window if that is full. */
export function Slots({ worker, kind }: { worker: Worker; kind: WorkKind }) {
  const { used, total, window: most } = worker.slots[kind];
  const occupied = kind === "activity" ? worker.occupied : undefined;
  if (total === 0) return <span className="faint">none</span>;
  return (
    <span className="slots">
      <Gauge part={most === 0 ? 1 : Math.min(1, used / (most ?? total))} />
      {compact(used)} of {compact(total)}
      {occupied && (
        <span
          className="suspended"
          title="The server no longer waits for these activities, but they have not returned."
        >
          ({compact(occupied.count)} occupied)
        </span>
      )}
      {!occupied && most != null && used >= most && (
        <span
          className="soft"
          title="This worker receives fewer items than it requests, because it has too few threads."
        >
          (max {compact(most)})
        </span>
      )}
    </span>
  );
}

export function Takes({ worker }: { worker: Worker }) {
  if (worker.released) return <span className="suspended">no new work, released</span>;
  if (worker.draining) return <span className="suspended">no new work, shutting down</span>;
  if (!worker.filters) return <span className="soft">everything</span>;
  const { orchestrations, activities, entities } = worker.filters;
  const all = [...orchestrations, ...activities, ...entities].map(filterText).join(", ");
  return <span title={all}>{all || <span className="soft">nothing</span>}</span>;
}

export function filterText({ name, versions }: NameFilter): string {
  return versions?.length ? `${name} (${versions.map((version) => version || "no version").join(", ")})` : name;
}
