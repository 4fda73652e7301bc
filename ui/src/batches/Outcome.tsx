/** How the orchestrations of a bulk action ended, with links to those that failed again or still run. */
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { useMemo } from "react";
import { batchOutcome } from "../api/queries";
import type { Batch, OrchestrationRow } from "../api/types";
import { Latest } from "../list/columns";
import { count } from "../logic/numbers";
import { outcomeText } from "../logic/outcome";
import { type Column, DataTable } from "../parts/DataTable";
import { Loaded } from "../parts/ErrorNote";
import { RowStatus } from "../parts/Status";
import { Time } from "../parts/Time";

export function Outcome({ batch }: { batch: Batch }) {
  const { hub } = batch;
  const query = useQuery(batchOutcome(hub, batch.id, batch.state === "running"));
  const columns = useMemo(() => outcomeColumns(hub), [hub]);
  return (
    <section>
      <div className="section-head">
        <h2>How they ended</h2>
        <span className="soft">This page updates automatically.</span>
      </div>
      <Loaded query={query}>
        {(outcome) => {
          const { text, tone } = outcomeText(batch, outcome);
          const { Completed: completed = 0 } = outcome.byStatus;
          const hidden = outcome.followed - completed - outcome.gone - outcome.items.length;
          return (
            <div className="stack">
              <p className={`note ${tone}`} role="status">
                <strong>{text}</strong>
              </p>
              {outcome.items.length > 0 && (
                <DataTable
                  label="Orchestrations that have not completed"
                  narrow={["status", ["id", "name", "latest"], "ended"]}
                  columns={columns}
                  rows={outcome.items}
                  rowKey={(row) => row.instanceId}
                />
              )}
              {hidden > 0 && <p className="faint small">and {count(hidden)} more</p>}
            </div>
          );
        }}
      </Loaded>
    </section>
  );
}

function outcomeColumns(hub: string): Column<OrchestrationRow>[] {
  return [
    { id: "status", title: "Status", cell: (row) => <RowStatus row={row} /> },
    {
      id: "id",
      title: "Instance",
      cell: (row) => (
        <Link to="/hubs/$hub/orchestrations/$id" params={{ hub, id: row.instanceId }} className="row-link" data-row>
          {row.instanceId}
        </Link>
      ),
    },
    { id: "name", title: "Name", cell: (row) => row.name },
    { id: "ended", title: "Ended", cell: (row) => row.completedAt && <Time at={row.completedAt} /> },
    { id: "latest", title: "Problem or custom status", wide: true, cell: (row) => <Latest row={row} /> },
  ];
}
