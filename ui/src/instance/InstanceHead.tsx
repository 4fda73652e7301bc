/** The head of an orchestration's page: ancestors, name, status and actions. It does not need the history. */
import { Link } from "@tanstack/react-router";
import type { Orchestration } from "../api/types";
import { Tags } from "../list/columns";
import { Copy } from "../parts/Copy";
import { RowStatus, StatusSign } from "../parts/Status";
import { Lasted, Time } from "../parts/Time";
import { Actions } from "./Actions";

export function InstanceHead({ hub, instance }: { hub: string; instance: Orchestration }) {
  const { instanceId, name, version, status, createdAt, completedAt, scheduledStart, tags } = instance;
  return (
    <div className="instance-head">
      <nav aria-label="Breadcrumb" className="crumbs">
        <Link to="/hubs/$hub/orchestrations" params={{ hub }}>
          Orchestrations
        </Link>
        {instance.ancestors.map((above) => (
          <Link
            key={above.instanceId}
            to="/hubs/$hub/orchestrations/$id"
            params={{ hub, id: above.instanceId }}
            title={above.instanceId}
          >
            {above.status && <StatusSign status={above.status} />}
            <span className="clip">{above.name ?? above.instanceId}</span>
          </Link>
        ))}
      </nav>
      <div className="instance-title">
        <div className="grow">
          <h1 className="wrap">
            {name} {version && <span className="version">{version}</span>}
          </h1>
          <div className="line">
            <span className="mono wrap">{instanceId}</span>
            <Copy text={instanceId} what="instance id" />
          </div>
        </div>
        <Actions hub={hub} instance={instance} />
      </div>
      <div className="line instance-line">
        <RowStatus row={instance} />
        <span className="soft">
          {status === "Pending" && scheduledStart ? (
            <>
              starts <Time at={scheduledStart} />
            </>
          ) : (
            <>
              {completedAt ? "took" : "for"} <Lasted from={createdAt} to={completedAt} />
            </>
          )}
        </span>
        <span className="soft">
          created <Time at={createdAt} />
        </span>
        <span>
          <Tags tags={tags} />
        </span>
      </div>
    </div>
  );
}
