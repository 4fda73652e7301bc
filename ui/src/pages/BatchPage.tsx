/** The page of one bulk action: its progress, and how its orchestrations ended. */
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { batch } from "../api/queries";
import { BatchItem } from "../batches/BatchItem";
import { Outcome } from "../batches/Outcome";
import { Crumbs } from "../parts/Crumbs";
import { Loaded } from "../parts/ErrorNote";

const route = getRouteApi("/hubs/$hub/batches/$id");

export function BatchPage() {
  const { hub, id } = route.useParams();
  return (
    <Loaded query={useQuery(batch(hub, id))}>
      {(job) => (
        <div className="stack">
          <Crumbs here={id}>
            <Link to="/hubs/$hub/batches" params={{ hub }}>
              Batch jobs
            </Link>
          </Crumbs>
          <section className="stack batch">
            <BatchItem batch={job} />
          </section>
          {job.action !== "purge" && <Outcome batch={job} />}
        </div>
      )}
    </Loaded>
  );
}
