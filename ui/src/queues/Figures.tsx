/** Numbers of task queues and tenants. */
import { compact, plural } from "../logic/numbers";
import { Figure } from "../parts/Figure";
import { Gauge } from "../parts/Gauge";

/** The use of a limit, or only the use if there is no limit. `per` is the unit of a rate, such as `/s`. */
export function Use({ used, limit, per = "" }: { used: number; limit: number | undefined; per?: string }) {
  if (limit === undefined) return used === 0 ? <Figure value={0} /> : `${compact(used)}${per}`;
  return (
    <span className="slots">
      <Gauge part={used / limit} />
      {`${compact(used)} of ${compact(limit)}${per}`}
    </span>
  );
}

/** The use of a limit of instances. Without a limit, the server does not count them. */
export function Instances({ used, limit }: { used: number; limit: number | undefined }) {
  return limit === undefined && used === 0 ? <span className="faint">–</span> : <Use used={used} limit={limit} />;
}

export function Unreachable({ partitions }: { partitions: number[] }) {
  if (partitions.length === 0) return null;
  return (
    <p className="note warning">
      {plural(partitions.length, "partition")} did not respond, so the numbers are too low.
    </p>
  );
}
