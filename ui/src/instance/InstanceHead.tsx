/** The head of an orchestration's page: ancestors, actions, name, status and times. It does not need the history. */
import { Link } from "@tanstack/react-router";
import type { Orchestration } from "../api/types";
import { Tags } from "../list/columns";
import { readable } from "../logic/json";
import { count } from "../logic/numbers";
import { eventNames } from "../logic/rewinds";
import { displayName } from "../logic/steps";
import { Crumbs } from "../parts/Crumbs";
import { Sign, StatusSign, toneOf } from "../parts/Status";
import { Lasted, Time } from "../parts/Time";
import { Actions } from "./Actions";
import { Fact } from "./InstanceFacts";
import { Past } from "./Past";

export function InstanceHead({ hub, instance }: { hub: string; instance: Orchestration }) {
  const { instanceId, name, version, status, createdAt, completedAt, scheduledStart, expiresAt, customStatus, tags } =
    instance;
  const shown = displayName(instance);
  return (
    <>
      <header className="top">
        <Crumbs here={instanceId} copy={{ text: instanceId, what: "instance ID" }}>
          <Link to="/hubs/$hub/orchestrations" params={{ hub }} activeOptions={{ exact: true }}>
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
        </Crumbs>
        <Actions hub={hub} instance={instance} />
      </header>
      <div className="head">
        <h1 className="wrap">{shown ?? name}</h1>
        {shown !== undefined && <span className="faint wrap">{name}</span>}
        <span className="pill" data-tone={toneOf(status)}>
          <Sign tone={toneOf(status)} />
          {status}
          {status === "Pending" && instance.attention?.reason === "suspended" && ", suspended"}
          {instance.cancellation && ", canceled"}
        </span>
        <span>
          <Tags tags={tags} />
        </span>
        <dl className="head-facts">
          {version && (
            <Fact name="Version">
              <span className="wrap">{version}</span>
            </Fact>
          )}
          <Fact name="Created">
            <Time at={createdAt} />
          </Fact>
          {status === "Pending" && scheduledStart ? (
            <Fact name="Starts">
              <Time at={scheduledStart} />
            </Fact>
          ) : (
            <Fact name={completedAt ? "Took" : "Open for"}>
              <Lasted from={createdAt} to={completedAt} />
            </Fact>
          )}
          {expiresAt && (
            <Fact name="Expires">
              <Time at={expiresAt} />
            </Fact>
          )}
          {instance.lateEvents && (
            <Fact name="Late events">
              {count(instance.lateEvents.kept)} kept for a rewind
              {eventNames(instance.lateEvents)}
            </Fact>
          )}
          {customStatus !== undefined && (
            <Fact name="Custom status">
              <code className="clip">{readable(customStatus)}</code>
            </Fact>
          )}
        </dl>
      </div>
      <Past instance={instance} />
    </>
  );
}
