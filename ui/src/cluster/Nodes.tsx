/** A card for each node: its state, its disk, its share of the partitions, and the buttons that drain and remove it. */
import { Server } from "lucide-react";
import type { ClusterNode } from "../api/types";
import { Fact } from "../instance/InstanceFacts";
import { bytes, count } from "../logic/numbers";
import { duration } from "../logic/time";
import { ChangeButton } from "../parts/Button";
import { Meter } from "../parts/Meter";
import { Sign, type Tone } from "../parts/Status";

/** A state that an operator can ask for. */
export type NodeState = "active" | "draining" | "leaving";

/** Use of a disk from which its meter warns, in percent. */
const DISK_HIGH = 80;

interface Props {
  /** Whether the cluster has only one node. */
  isAlone: boolean;
  ask: (node: ClusterNode, state: NodeState) => void;
}

export function Nodes({ nodes, ...rest }: Props & { nodes: ClusterNode[] }) {
  return (
    <section aria-label="Nodes">
      <div className="section-head">
        <h2>Nodes</h2>
      </div>
      <ul className="nodes">
        {nodes.map((node) => node.state !== "gone" && <Card key={node.id} node={node} {...rest} />)}
      </ul>
      {nodes.map(
        ({ id, name, state, replacedBy }) =>
          state === "gone" && (
            <p key={id} className="faint small wrap">
              {name} #{id} is gone{replacedBy !== undefined && `, replaced by node ${replacedBy}`}.
            </p>
          ),
      )}
    </section>
  );
}

function Card({ node, isAlone, ask }: Props & { node: ClusterNode }) {
  const [tone, words] = stateOf(node);
  const button = (title: string, state: NodeState, reason?: string) => (
    <ChangeButton
      needs={{ right: "operate" }}
      reason={isAlone ? "The cluster has only one node." : reason}
      aria-label={`${title} ${node.name}`}
      onClick={() => ask(node, state)}
    >
      {title}…
    </ChangeButton>
  );
  return (
    <li className="card node">
      <div className="row">
        <span className="tile">
          <Server />
        </span>
        <h3 className="grow wrap">
          {node.name} <span className="faint small">#{node.id}</span>
        </h3>
        <span className="pill" data-tone={tone}>
          <Sign tone={tone} />
          {words}
        </span>
      </div>
      <Disk node={node} />
      <dl className="pairs grow">
        <Fact name="Partitions led">{count(node.partitionsLed)}</Fact>
        <Fact name="Replicas">{count(node.replicasHeld)}</Fact>
        {node.zone && <Fact name="Zone">{node.zone}</Fact>}
        {node.version && <Fact name="Version">{node.version}</Fact>}
        <Fact name="Client address">
          <span className="mono">{node.clientsAddress}</span>
        </Fact>
      </dl>
      <div className="line">
        {node.state === "active" ? button("Drain", "draining") : button("Activate", "active")}
        {button("Remove", "leaving", node.state === "leaving" ? "The node is already being removed." : undefined)}
      </div>
    </li>
  );
}

function stateOf({ state, up, contactSinceSeconds: seconds }: ClusterNode): [Tone, string] {
  if (up === false) return ["failed", seconds === undefined ? "down" : `down for ${duration(seconds * 1_000)}`];
  return [state === "active" ? "completed" : "suspended", state];
}

function Disk({ node: { name, diskBytes, diskFreeBytes } }: { node: ClusterNode }) {
  if (!diskBytes || diskFreeBytes === undefined) return <div className="faint">Disk usage is unknown.</div>;
  const percent = Math.floor((100 * (diskBytes - diskFreeBytes)) / diskBytes);
  const isHigh = percent >= DISK_HIGH;
  return (
    <div className="disk" data-tone={isHigh ? "warn" : undefined}>
      <p className="row">
        {isHigh && <Sign tone="warn" label="Nearly full" />}
        <b className="grow">Disk {percent}%</b>
        <span className="faint small">
          {bytes(diskFreeBytes)} free of {bytes(diskBytes)}
        </span>
      </p>
      <Meter label={`Disk of ${name}`} percent={percent} />
    </div>
  );
}
