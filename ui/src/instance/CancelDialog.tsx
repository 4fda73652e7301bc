/** The dialog for a cancellation, with the server's plan for each open call. */
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";
import { change, path } from "../api/client";
import { cancelPlan } from "../api/queries";
import type { CallOutcome, CancelEffect, CancelPlan, CancelRequest, Orchestration } from "../api/types";
import { groupCalls } from "../logic/cancellation";
import { command } from "../logic/cli";
import { count } from "../logic/numbers";
import { FormDialog } from "../parts/Dialog";
import { ErrorNote, Loading } from "../parts/ErrorNote";
import { Check, TextField } from "../parts/Field";
import { InstanceLink } from "../parts/Links";
import { Part, Phrase } from "../parts/Prose";

/** Effects after which the instance may not stop. */
const UNCERTAIN: CancelEffect[] = ["needs-listener", "deferred"];

const OUTCOMES: Record<CallOutcome, string> = {
  dropped: "is not running, and fails right away",
  awaited: "fails after it has returned",
  canceled: "is canceled too",
  kept: "runs and keeps its result",
};

interface Props {
  hub: string;
  instance: Orchestration;
  onClose: () => void;
}

export function CancelDialog({ hub, instance, onClose }: Props) {
  const id = instance.instanceId;
  const [reason, setReason] = useState("");
  const [force, setForce] = useState(false);
  const plan = useQuery(cancelPlan(hub, id, force));
  const canForce = force || plan.data?.effect === "deferred" || instance.cancellation?.state === "deferred";
  const client = useQueryClient();
  const request: CancelRequest = { ...(reason && { reason }), ...(force && { force }) };
  const act = useMutation({
    mutationFn: () => change("POST", `${path("hubs", hub, "orchestrations", id)}/cancel`, request),
    onSuccess: () => {
      onClose();
      void client.invalidateQueries({ queryKey: [hub] });
    },
  });
  const obstacle = (): string | undefined => {
    if (plan.error) return "This orchestration cannot be canceled.";
    if (plan.isPending || plan.isPlaceholderData) return "The server is still checking the open calls.";
    if (plan.data.effect !== "unchanged" || force) return undefined;
    return canForce ? "Select Force to fail its calls." : "It has already been canceled.";
  };
  return (
    <FormDialog
      title="Cancel"
      verb="Cancel orchestration"
      dismiss="Close"
      danger
      busy={act.isPending}
      error={act.error}
      reason={obstacle()}
      command={command("instance cancel", [id], { hub, reason, force })}
      onSubmit={() => act.mutate()}
      onClose={onClose}
    >
      <p className="soft">Unlike a termination, a cancellation lets the code catch an error and clean up.</p>
      {plan.error ? <ErrorNote error={plan.error} /> : plan.data ? <Preview hub={hub} plan={plan.data} /> : <Loading />}
      {canForce && <ForceCancel value={force} onChange={setForce} />}
      {!instance.cancellation && (
        <TextField
          label="Reason"
          value={reason}
          onChange={setReason}
          hint="The code receives it in the event longhaul.cancel."
          autoFocus
        />
      )}
    </FormDialog>
  );
}

/** The option to cancel code that may be compensating for an earlier failure. */
export function ForceCancel({ value, onChange }: { value: boolean; onChange: (value: boolean) => void }) {
  return (
    <>
      <Check label="Force: fail the calls even if the code may be compensating" value={value} onChange={onChange} />
      {value && (
        <p className="note warning" role="status">
          If your code is undoing earlier steps, it may skip the remaining ones.
        </p>
      )}
    </>
  );
}

function Preview({ hub, plan: { effect, summary, summaryParts, calls, more } }: { hub: string; plan: CancelPlan }) {
  return (
    <div className="stack" role="group" aria-label="Effect">
      <p className={UNCERTAIN.includes(effect) ? "note warning wrap" : "wrap"} role="status">
        <span>
          <Phrase text={summary} parts={summaryParts} />
        </span>
      </p>
      {calls.length > 0 && (
        <ul className="sample" tabIndex={0} aria-label="Open calls">
          {groupCalls(calls).map((call, place) => (
            <li key={place} className="wrap">
              <strong>
                <Part kind="name" text={call.name} />
              </strong>{" "}
              {call.count > 1 && `× ${count(call.count)} `}
              {call.instanceId !== undefined && <InstanceLink hub={hub} id={call.instanceId} />}{" "}
              <span className="soft">
                {call.kind === "entity" ? "entity call" : call.kind}, {OUTCOMES[call.outcome]}
              </span>
            </li>
          ))}
          {more !== undefined && <li className="faint">and {count(more)} more</li>}
        </ul>
      )}
    </div>
  );
}
