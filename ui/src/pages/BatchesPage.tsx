/** The list of bulk actions. They are jobs of the server and continue when the page is closed. */
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { batches } from "../api/queries";
import { BATCH_COLUMNS } from "../batches/columns";
import { DataTable } from "../parts/DataTable";
import { Loaded } from "../parts/ErrorNote";

const route = getRouteApi("/hubs/$hub/batches");

export function BatchesPage() {
  const { hub } = route.useParams();
  const query = useQuery(batches(hub));
  return (
    <>
      <header>
        <h1>Batch jobs</h1>
      </header>
      <Loaded query={query}>
        {({ items }) =>
          items.length === 0 ? (
            <div className="empty">
              <h2>No batch jobs yet</h2>
              <p className="soft">
                Filter or select{" "}
                <Link to="/hubs/$hub/orchestrations" params={{ hub }}>
                  orchestrations
                </Link>
                , then rewind, restart, retry, suspend, resume, cancel, terminate or purge them together.
              </p>
            </div>
          ) : (
            <DataTable
              label="Batch jobs"
              narrow={[["action", "selection", "progress", "outcome"], "state", "started"]}
              columns={BATCH_COLUMNS}
              rows={items}
              rowKey={(batch) => batch.id}
              hidden={items.some(({ createdBy }) => createdBy) ? [] : ["by"]}
            />
          )
        }
      </Loaded>
    </>
  );
}
