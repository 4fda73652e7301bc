/** The page that compares two orchestrations step by step. */
import { useQuery } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { comparison } from "../api/queries";
import type { OrchestrationRow } from "../api/types";
import { Steps } from "../compare/Steps";
import { Latest } from "../list/columns";
import { Loaded } from "../parts/ErrorNote";
import { Status } from "../parts/Status";
import { Lasted, Time } from "../parts/Time";

const route = getRouteApi("/hubs/$hub/compare");

export function ComparePage() {
  const { hub } = route.useParams();
  const { a, b } = route.useSearch();
  return (
    <>
      <header>
        <h1>Compare orchestrations</h1>
      </header>
      {a && b ? (
        <Compared key={`${a} ${b}`} hub={hub} a={a} b={b} />
      ) : (
        <p className="empty soft">
          Select two{" "}
          <Link to="/hubs/$hub/orchestrations" params={{ hub }}>
            orchestrations
          </Link>{" "}
          and choose Compare, or choose “Compare with…” on an orchestration’s page.
        </p>
      )}
    </>
  );
}

function Compared({ hub, a, b }: { hub: string; a: string; b: string }) {
  return (
    <Loaded query={useQuery(comparison(hub, a, b))}>
      {(data) => (
        <>
          <div className="compared">
            <Side hub={hub} row={data.left} />
            <Side hub={hub} row={data.right} />
          </div>
          {data.left.name !== data.right.name && (
            <p className="note warning">These are different orchestrations, so most steps will differ.</p>
          )}
          <Steps hub={hub} comparison={data} />
        </>
      )}
    </Loaded>
  );
}

function Side({ hub, row }: { hub: string; row: OrchestrationRow }) {
  return (
    <section className="card stack">
      <div>
        <h2 className="wrap">
          {row.name} {row.version && <span className="version">{row.version}</span>}
        </h2>
        <Link to="/hubs/$hub/orchestrations/$id" params={{ hub, id: row.instanceId }} className="mono wrap">
          {row.instanceId}
        </Link>
      </div>
      <div className="line">
        <Status status={row.status} />
        <span className="soft">
          {row.completedAt ? "took" : "for"} <Lasted from={row.createdAt} to={row.completedAt} />, created{" "}
          <Time at={row.createdAt} />
        </span>
      </div>
      <div className="wrap">
        <Latest row={row} />
      </div>
    </section>
  );
}
