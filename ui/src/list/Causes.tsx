/** Failed orchestrations grouped by cause. A click lists those with one cause. */
import { Link } from "@tanstack/react-router";
import type { Breakdown, Cause } from "../api/types";
import { causeTerm, differOnlyInHiddenMessages } from "../logic/causes";
import { count } from "../logic/numbers";
import { type Column, DataTable } from "../parts/DataTable";
import { Time } from "../parts/Time";

interface Props {
  hub: string;
  numbers: Breakdown;
  narrow: (cause: Cause) => void;
  /** Lists the failed orchestrations with other causes. */
  exclude: (cause: Cause) => void;
}

/** Maximum number of causes that the server returns. */
const CAUSES_MAX = 50;

export function Causes({ hub, numbers, narrow, exclude }: Props) {
  const { causes } = numbers;
  if (causes.length === 0)
    return (
      <p className="empty soft">
        {numbers.complete
          ? "No orchestration that matches the filter has failed."
          : `None of the newest ${count(numbers.total)} orchestrations that match the filter has failed.`}
      </p>
    );
  const select = (cause: Cause) => (
    <>
      <button type="button" className="cause" data-row onClick={() => narrow(cause)}>
        {cause.cause}
      </button>
      {cause.otherFailedSteps?.map(({ instanceId, index, name, failure }) => (
        <p key={`${index} ${instanceId}`} className="soft small clip">
          Also in {cause.instanceId}: {name} failed
          {failure !== undefined && (
            <>
              {" "}
              with <code>{failure}</code>
            </>
          )}
        </p>
      ))}
    </>
  );
  const others: Column<Cause> = {
    id: "exclude",
    title: <span className="unseen">Other causes</span>,
    cell: (cause) => (
      <button type="button" className="quiet small" onClick={() => exclude(cause)}>
        All but this
      </button>
    ),
  };
  return (
    <>
      <DataTable
        label="Causes of failures"
        narrow={["count", ["cause", "step", "exclude"], "last"]}
        columns={[...causeColumns(hub, select), ...(causes.length > 1 ? [others] : [])]}
        rows={causes}
        rowKey={causeTerm}
      />
      {differOnlyInHiddenMessages(causes) && (
        <p className="faint small">
          Rows with the same cause differ in their error messages, which require the “read” permission.
        </p>
      )}
      {causes.length >= CAUSES_MAX && (
        <p className="faint small">Only the {CAUSES_MAX} most frequent causes are shown.</p>
      )}
    </>
  );
}

/** Columns for causes. `select` renders the cause with the way to its orchestrations. */
function causeColumns(hub: string, select: (row: Cause) => React.ReactNode): Column<Cause>[] {
  return [
    { id: "count", title: "Failed", number: true, value: (row) => row.count, cell: (row) => <b>{count(row.count)}</b> },
    { id: "cause", title: "Cause", wide: true, value: (row) => row.cause, cell: select },
    { id: "step", title: "Step", value: (row) => row.step, cell: (row) => row.step },
    {
      id: "names",
      title: "Orchestrations",
      value: (row) => row.orchestrations.join(),
      cell: (row) => row.orchestrations.join(", "),
    },
    { id: "first", title: "First", value: (row) => row.first, cell: (row) => <Time at={row.first} /> },
    {
      id: "last",
      title: "Last",
      value: (row) => row.last,
      cell: (row) => (
        <Link to="/hubs/$hub/orchestrations/$id" params={{ hub, id: row.instanceId }}>
          <Time at={row.last} />
        </Link>
      ),
    },
  ];
}
