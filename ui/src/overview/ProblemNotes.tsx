/** Notes below the problems: the failed instances that they leave out, and failures that have not stopped an instance. */
import { Link } from "@tanstack/react-router";
import { Fragment } from "react";
import type { Breakdown, FailingName } from "../api/types";
import { ANY_LAST_ERROR } from "../logic/filter";
import { count, plural } from "../logic/numbers";
import { ListLink } from "../parts/Count";
import { Part } from "../parts/Prose";
import { Time } from "../parts/Time";

/** Number of activities that are named. */
const NAMED_MAX = 3;

export function Uncounted({ hub, counted }: { hub: string; counted: Breakdown }) {
  const { complete, searchedTo, causes } = counted;
  const total = counted.byStatus.Failed ?? 0;
  if (complete && causes.reduce((sum, cause) => sum + cause.count, 0) >= total) return null;
  return (
    <p className="soft small">
      {complete ? (
        "Some rare causes are not shown. "
      ) : (
        <>
          Only the latest {count(total)} failures are counted, back to <Time at={searchedTo} />. Links and buttons
          include older ones.{" "}
        </>
      )}
      <ListLink hub={hub} search={{ q: "status:failed" }} className="advised">
        List all failed runs
      </ListLink>
    </p>
  );
}

export function OtherFailures({ hub, failing }: { hub: string; failing: FailingName[] }) {
  if (failing.length === 0) return null;
  return (
    <p className="soft small wrap">
      Other recent activity failures:{" "}
      {failing.slice(0, NAMED_MAX).map((one, index) => (
        <Fragment key={one.name}>
          {index > 0 && "; "}
          <Failed hub={hub} failing={one} />
        </Fragment>
      ))}
      {failing.length > NAMED_MAX && `; and ${failing.length - NAMED_MAX} more`}.{" "}
      <ListLink hub={hub} search={{ q: ANY_LAST_ERROR }} className="advised">
        List runs that are retrying
      </ListLink>
    </p>
  );
}

function Failed({ hub, failing }: { hub: string; failing: FailingName }) {
  const { name, last, lastInstance: id, lastMessage } = failing;
  const time = <Time at={last} />;
  return (
    <span title={lastMessage}>
      <Part kind="name" text={name} /> failed {plural(failing.count, "time")}, last{" "}
      {id === undefined ? (
        time
      ) : (
        <Link to="/hubs/$hub/orchestrations/$id" params={{ hub, id }} className="advised">
          {time}
        </Link>
      )}
    </span>
  );
}
