/** Replicas by partition (columns) and node (rows): leader (filled), follower (outlined), catching up (dotted) or down (crossed). */
import type { ClusterNode, ClusterPartition } from "../api/types";
import { count } from "../logic/numbers";
import { useObstacle } from "../parts/useObstacle";

export interface Move {
  partition: number;
  node: ClusterNode;
}

interface Props {
  nodes: ClusterNode[];
  partitions: ClusterPartition[];
  onMove: (move: Move) => void;
}

export function Matrix({ nodes, partitions, onMove }: Props) {
  return (
    <>
      <div className="table-frame matrix-frame" tabIndex={0} role="region" aria-label="Partitions by node">
        <table role="table" className="matrix">
          <thead role="rowgroup">
            <tr role="row">
              <th role="columnheader" scope="col">
                Partition
              </th>
              {partitions.map(({ id, leader }) => (
                <th
                  key={id}
                  role="columnheader"
                  scope="col"
                  className={leader === undefined ? "failed" : undefined}
                  title={leader === undefined ? "No leader: orchestrations in this partition do not run." : undefined}
                >
                  {id}
                </th>
              ))}
            </tr>
          </thead>
          <tbody role="rowgroup">
            {nodes.map((node) => (
              <tr key={node.id} role="row">
                <th role="rowheader" scope="row">
                  {node.name}
                </th>
                {partitions.map((partition) => (
                  <td key={partition.id} role="cell">
                    <Cell node={node} partition={partition} onMove={onMove} />
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      <Legend />
    </>
  );
}

const LEGEND = [
  ["leads", "leader"],
  ["follows", "follower"],
  ["learns", "catching up"],
  ["leaves", "being moved away"],
  ["orphaned", "no leader"],
  ["down", "node is down"],
] as const;

function Legend() {
  return (
    <p className="matrix-legend" aria-hidden="true">
      {LEGEND.map(([kind, words]) => (
        <span key={kind}>
          <i className={`cell ${kind}`} />
          {words}
        </span>
      ))}
    </p>
  );
}

function Cell({
  node,
  partition,
  onMove,
}: {
  node: ClusterNode;
  partition: ClusterPartition;
  onMove: Props["onMove"];
}) {
  const obstacle = useObstacle({ right: "operate" });
  const { id, leader, voters, learners, move } = partition;
  const learner = learners.find((one) => one.node === node.id);
  if (node.up === false && (learner || voters.includes(node.id)))
    return <Mark kind="down" words="replica on a node that is down" />;
  if (leader === node.id) return <Mark kind="leads" words="leader" />;
  if (learner)
    return (
      <Mark
        kind="learns"
        words={learner.lag === undefined ? "catching up" : `catching up, ${count(learner.lag)} entries behind`}
      />
    );
  if (!voters.includes(node.id)) return <span className="unseen">no replica</span>;
  if (leader === undefined) return <Mark kind="orphaned" words="follower, no leader" />;
  const leaving = move?.remove === node.id;
  const kind = leaving ? "leaves" : "follows";
  const words = leaving ? "follower, being moved away" : "follower";
  if (obstacle) return <Mark kind={kind} words={words} />;
  return (
    <button
      type="button"
      className={`cell ${kind}`}
      title={`${words}; click to make it the leader`}
      aria-label={`Make ${node.name} the leader of partition ${id}`}
      onClick={() => onMove({ partition: id, node })}
    />
  );
}

function Mark({ kind, words }: { kind: string; words: string }) {
  return (
    <span className={`cell ${kind}`} title={words}>
      <span className="unseen">{words}</span>
    </span>
  );
}
