/**
 * Number of matching orchestrations by status. A click filters by the status. The numbers ignore the status in the
 * filter, so that each of them is the length of the list after a click.
 */
import type { Breakdown, Status } from "../api/types";
import type { ListSearch } from "../logic/address";
import { includesChildren, statusesOf, withField, withStatus } from "../logic/filter";
import { compact, count } from "../logic/numbers";
import { STATUSES, StatusSign } from "../parts/Status";
import { Time } from "../parts/Time";
import type { Show } from "./Filter";

interface Props {
  search: ListSearch;
  /** Absent until the server has counted. */
  numbers: Breakdown | undefined;
  /** Whether the server has not answered the last requests. */
  isOld: boolean;
  show: Show;
}

const ENDED: Status[] = ["Completed", "Failed", "Terminated", "Canceled"];

export function StatusFilter({ search, numbers, isOld, show }: Props) {
  const { q = "" } = search;
  const chosen = statusesOf(q);
  const causes = numbers?.causes.length ?? 0;
  // An order by the end leaves out those that have not ended, but the numbers include them.
  const choose = (next: string) =>
    show({ q: next, ...(search.sort?.endsWith("ended") && { sort: undefined }) } as ListSearch);
  const statuses = numbers?.byStatus.Canceled ? [...STATUSES, "Canceled" as const] : STATUSES;
  const figure = (many: number | undefined) => (
    <b>{many === undefined ? "–" : `${compact(many)}${numbers?.complete === false ? "+" : ""}`}</b>
  );
  return (
    <div className="statuses">
      <div role="group" aria-label="Status">
        <button type="button" aria-pressed={chosen.length === 0} onClick={() => choose(withField(q, "status"))}>
          All {figure(numbers?.total)}
        </button>
        {statuses.map((status) => {
          const many = numbers && (numbers.byStatus[status] ?? 0);
          return (
            <button
              key={status}
              type="button"
              aria-pressed={chosen.includes(status.toLowerCase())}
              title={many === undefined ? undefined : count(many)}
              onClick={() =>
                ENDED.includes(status) && !chosen.includes(status.toLowerCase())
                  ? show({ q: withStatus(q, status) })
                  : choose(withStatus(q, status))
              }
            >
              <span className={`status ${many ? status.toLowerCase() : "faint"}`}>
                <StatusSign status={status} />
              </span>
              {status} {figure(many)}
            </button>
          );
        })}
      </div>
      <span className="choices" role="group" aria-label="Show">
        <button
          type="button"
          aria-pressed={search.group === undefined}
          onClick={() => show({ group: undefined } as ListSearch)}
        >
          List
        </button>
        <button type="button" aria-pressed={search.group === "cause"} onClick={() => show({ group: "cause" })}>
          Causes of failures {causes > 0 && <b>{causes}</b>}
        </button>
      </span>
      {isOld && numbers && (
        <span className="failed small">
          Not up to date: counted <Time at={numbers.asOf} />
        </span>
      )}
      {numbers && <LeftOut numbers={numbers} isWhole={search.children === true || includesChildren(q)} />}
    </div>
  );
}

/** Says what the numbers do not include. */
function LeftOut({ numbers, isWhole }: { numbers: Breakdown; isWhole: boolean }) {
  if (numbers.complete && isWhole) return null;
  return (
    <span className="faint small">
      {!numbers.complete && (
        <>
          Only the newest {count(numbers.total)} are counted
          {numbers.searchedTo && (
            <>
              , back to <Time at={numbers.searchedTo} />
            </>
          )}
          {!isWhole && "; "}
        </>
      )}
      {!isWhole && (numbers.complete ? "Without sub-orchestrations" : "without sub-orchestrations")}
    </span>
  );
}
