/** The columns with the numbers of instances in task hubs. */
import type { HubSummary, Status } from "../api/types";
import { Count } from "../parts/Count";
import type { Column } from "../parts/DataTable";

/** Returns the column for the instances with a status, or for all. */
export function countColumn<Row extends Pick<HubSummary, "name" | "counts">>(status?: Status): Column<Row> {
  const value = ({ counts }: Row) => counts && (status ? (counts.byStatus[status] ?? 0) : counts.total);
  return {
    id: status ?? "total",
    title: status ?? "Instances",
    number: true,
    value,
    cell: (row) => <Count hub={row.name} q={status && `status:${status.toLowerCase()}`} value={value(row)} />,
  };
}
