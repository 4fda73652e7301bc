/** The tenants of a task queue that have the most waiting work. */
import { useQuery } from "@tanstack/react-query";
import { session, tenants } from "../api/queries";
import type { Tenant } from "../api/types";
import { missing } from "../logic/rights";
import { type Column, DataTable } from "../parts/DataTable";
import { Loaded } from "../parts/ErrorNote";
import { Figure } from "../parts/Figure";
import { Instances, Use } from "./Figures";

export function Tenants({ hub, queue }: { hub: string; queue: string }) {
  const caller = useQuery(session).data;
  const obstacle = caller && missing(caller, { right: "read", hub, or: "observe" });
  const query = useQuery({ ...tenants(hub, queue), enabled: caller !== undefined && obstacle === undefined });
  return (
    <section>
      <div className="section-head">
        <h2>Largest tenants</h2>
        <span className="soft">
          Those with the most waiting work{query.data?.hasMore && `; only the first ${query.data.items.length}`}
        </span>
      </div>
      {obstacle ? (
        <p className="soft">{obstacle}</p>
      ) : (
        <Loaded query={query}>
          {({ items }) =>
            items.length === 0 ? (
              <p className="soft">No tenant has work.</p>
            ) : (
              <DataTable
                label="Largest tenants"
                narrow={[["name"], "waiting", "running", "instances"]}
                columns={COLUMNS}
                rows={items}
                rowKey={(row) => `:${row.name}`}
              />
            )
          }
        </Loaded>
      )}
    </section>
  );
}

const COLUMNS: Column<Tenant>[] = [
  {
    id: "name",
    title: "Tenant",
    wide: true,
    value: (row) => row.name,
    cell: ({ name }) => name || <span className="faint">work without a tenant</span>,
  },
  {
    id: "waiting",
    title: "Waiting",
    number: true,
    value: (row) => row.waiting,
    cell: (row) => <Figure value={row.waiting} />,
  },
  {
    id: "running",
    title: "Running",
    value: (row) => row.running,
    cell: (row) => <Use used={row.running} limit={row.settings.concurrency} />,
  },
  {
    id: "instances",
    title: "Instances",
    value: (row) => row.instances,
    cell: (row) => <Instances used={row.instances} limit={row.settings.instances} />,
  },
  { id: "rate", title: "Rate limit", cell: (row) => row.settings.rate ?? <span className="faint">–</span> },
  {
    id: "weight",
    title: "Weight",
    number: true,
    value: (row) => row.settings.weight ?? 1,
    cell: (row) => row.settings.weight ?? 1,
  },
];
