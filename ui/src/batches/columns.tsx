/** The columns of the list of batch jobs. */
import { Link } from "@tanstack/react-router";
import type { Batch } from "../api/types";
import { BULK_ACTIONS, selectionOf } from "../list/bulkActions";
import { count } from "../logic/numbers";
import { outcomeText } from "../logic/outcome";
import type { Column } from "../parts/DataTable";
import { Lasted, Time } from "../parts/Time";
import { JobState } from "./JobState";

export const BATCH_COLUMNS: Column<Batch>[] = [
  { id: "state", title: "State", cell: (batch) => <JobState batch={batch} /> },
  {
    id: "action",
    title: "Action",
    cell: ({ hub, id, action }) => (
      <Link to="/hubs/$hub/batches/$id" params={{ hub, id }} data-row>
        <strong>{BULK_ACTIONS[action].title}</strong>
      </Link>
    ),
  },
  {
    id: "selection",
    title: "Selection",
    wide: true,
    className: "sentence",
    cell: (batch) => (
      <>
        {selectionOf(batch)}
        {batch.reason && <p className="faint small">“{batch.reason}”</p>}
      </>
    ),
  },
  { id: "progress", title: "Progress", className: "sentence job-result", cell: (batch) => <Progress batch={batch} /> },
  { id: "outcome", title: "Outcome", className: "sentence job-result", cell: (batch) => <Result batch={batch} /> },
  { id: "by", title: "Created by", className: "secondary", cell: (batch) => batch.createdBy },
  { id: "started", title: "Started", cell: (batch) => <Time at={batch.createdAt} /> },
  {
    id: "lasted",
    title: "Duration",
    number: true,
    className: "secondary",
    cell: (batch) => <Lasted from={batch.createdAt} to={batch.endedAt} />,
  },
];

function Progress({ batch }: { batch: Batch }) {
  const { done, skipped, failed, expected } = batch;
  const seen = done + skipped + failed;
  return (
    <>
      {batch.interrupted && "at least "}
      {count(done)}
      {expected !== undefined && ` of ${count(expected)}`} changed
      {skipped > 0 && <span className="soft">, {count(skipped)} skipped</span>}
      {failed > 0 && <span className="failed">, {count(failed)} could not be changed</span>}
      {batch.state === "running" && (
        <progress
          max={Math.max(1, seen, expected ?? 0)}
          value={seen}
          aria-label={`Progress of ${BULK_ACTIONS[batch.action].title}`}
        />
      )}
    </>
  );
}

function Result({ batch }: { batch: Batch }) {
  if (batch.error) return <span className="failed">{batch.error}</span>;
  if (!batch.outcome) return <span className="faint">–</span>;
  const { text, tone } = outcomeText(batch, { ...batch.outcome, changed: batch.done });
  return <span className={tone === "warning" ? "failed" : undefined}>{text}</span>;
}
