/** The progress of a bulk action, with the reasons for skipped orchestrations and a button to cancel. */
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { useState } from "react";
import { change, path } from "../api/client";
import { batchFailures } from "../api/queries";
import type { Batch } from "../api/types";
import { BULK_ACTIONS, selectionOf } from "../list/bulkActions";
import { count } from "../logic/numbers";
import { ChangeButton } from "../parts/Button";
import { ErrorNote, Loaded } from "../parts/ErrorNote";
import { Lasted, Time } from "../parts/Time";
import { JobState } from "./JobState";

export function BatchItem({ batch }: { batch: Batch }) {
  const client = useQueryClient();
  const [open, setOpen] = useState(false);
  const cancel = useMutation({
    mutationFn: () => change<Batch>("POST", `${path("hubs", batch.hub, "batches", batch.id)}/cancel`),
    onSuccess: () => client.invalidateQueries({ queryKey: [batch.hub, "batches"] }),
  });
  const seen = batch.done + batch.skipped + batch.failed;
  const total = Math.max(seen, batch.expected ?? 0);
  const odd = batch.skipped + batch.failed;
  const unmatched = (batch.unmatched ?? 0) - (batch.withParent ?? 0);
  return (
    <>
      <div className="line">
        <h1>{BULK_ACTIONS[batch.action].title}</h1>
        <span className="grow wrap soft">{selectionOf(batch)}</span>
        <JobState batch={batch} />
        {batch.state === "running" && (
          <ChangeButton
            needs={{ right: "manage", hub: batch.hub }}
            tiny
            onClick={() => cancel.mutate()}
            reason={cancel.isPending ? "The batch job is being canceled." : undefined}
          >
            Cancel job
          </ChangeButton>
        )}
      </div>
      {batch.state !== "completed" && (
        <progress
          max={Math.max(1, total)}
          value={seen}
          aria-label={`Progress of ${BULK_ACTIONS[batch.action].title}`}
        />
      )}
      <div className="line soft small facts-line">
        <span>
          {batch.interrupted && "at least "}
          {count(batch.done)}
          {batch.expected !== undefined && ` of ${count(batch.expected)}`} changed
        </span>
        {batch.withParent !== undefined && <span>{count(batch.withParent)} rewound with a parent</span>}
        {unmatched > 0 && <span>{count(unmatched)} no longer matched</span>}
        {batch.newInstanceIds === false && <span>old instances replaced</span>}
        {batch.force && <span>forced</span>}
        {batch.noHold && <span>gives up on held work</span>}
        {batch.from !== undefined && <span className="wrap">from step {batch.from}</span>}
        {odd > 0 && (
          <button type="button" className="quiet" aria-expanded={open} onClick={() => setOpen(!open)}>
            {batch.failed > 0 && `${count(batch.failed)} could not be changed, `}
            {count(batch.skipped)} skipped: {open ? "hide reasons" : "show reasons"}
          </button>
        )}
        <span>
          started <Time at={batch.createdAt} />, {batch.endedAt ? "took" : "running for"}{" "}
          <Lasted from={batch.createdAt} to={batch.endedAt} />
        </span>
        {batch.createdBy && <span className="wrap">by {batch.createdBy}</span>}
        {batch.reason && <span className="wrap">“{batch.reason}”</span>}
      </div>
      {batch.interrupted && <p className="soft small">The job was interrupted, so the counts may omit some changes.</p>}
      {(batch.error || cancel.error) && <ErrorNote error={cancel.error ?? new Error(batch.error)} />}
      {open && <Failures batch={batch} />}
    </>
  );
}

function Failures({ batch }: { batch: Batch }) {
  return (
    <Loaded query={useQuery(batchFailures(batch))}>
      {({ items, more }) => (
        <ul className="batch-failures" tabIndex={0} role="group" aria-label="Reasons">
          {items.map((failure) => (
            <li key={failure.instanceId}>
              <Link
                to="/hubs/$hub/orchestrations/$id"
                params={{ hub: batch.hub, id: failure.instanceId }}
                className="row-link wrap"
                data-row
              >
                {failure.instanceId}
              </Link>
              <span className={failure.skipped ? "soft wrap" : "failed wrap"}>{failure.reason}</span>
            </li>
          ))}
          {more !== undefined && more > 0 && <li className="faint">and {count(more)} more</li>}
        </ul>
      )}
    </Loaded>
  );
}
