/** Explains work that is held because the deployed code cannot run it or a signal cannot be applied, and offers to retry it or to give up. */
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";
import { change } from "../api/client";
import type { Reason } from "../api/types";
import { command } from "../logic/cli";
import { Advice } from "../parts/Advice";
import { ChangeButton } from "../parts/Button";
import { FormDialog } from "../parts/Dialog";
import { Part } from "../parts/Prose";
import { Lasted } from "../parts/Time";
import { RetryNow, retryPath } from "./RetryNow";
import { ErrorText } from "./Verdict";

/** The worker's error. */
export function HeldEvidence({ reason: { error = "", since, mismatch } }: { reason: Reason }) {
  return (
    <>
      <div className="whole">
        <ErrorText error={error} />
      </div>
      {since !== undefined && (
        <p className="soft small">
          Held for <Lasted from={since} />.{" "}
          {mismatch ? "Events and signals that arrive meanwhile are kept." : "The signals that are waiting are kept."}
        </p>
      )}
    </>
  );
}

export function HeldAdvice({ hub, reason }: { hub: string; reason: Reason }) {
  const { mismatch, name, advice, adviceParts } = reason;
  if (mismatch === undefined && advice !== undefined) return <Advice text={advice} parts={adviceParts} hub={hub} />;
  if (mismatch === "not-registered" && name !== undefined) {
    return (
      <>
        Roll back the deployment, or start a worker that has registered <Part kind="name" text={name} />. The work then
        continues automatically.
      </>
    );
  }
  return (
    <>
      Roll back the deployment, or start a worker with matching code. An instance that recorded steps under the bad
      build needs that build to finish, or must be terminated and restarted.
    </>
  );
}

/** The buttons for the instance or entity `id`, which has the held work. */
export function HeldActions({ hub, id }: { hub: string; id: string }) {
  const [isAsking, setAsking] = useState(false);
  return (
    <div className="row">
      <ChangeButton needs={{ right: "manage", hub }} onClick={() => setAsking(true)}>
        Give up…
      </ChangeButton>
      <RetryNow hub={hub} id={id} />
      {isAsking && <GiveUpDialog hub={hub} id={id} onClose={() => setAsking(false)} />}
    </div>
  );
}

function GiveUpDialog({ hub, id, onClose }: { hub: string; id: string; onClose: () => void }) {
  const client = useQueryClient();
  const giveUp = useMutation({
    mutationFn: () => change("POST", retryPath(hub, id), { noHold: true }),
    onSuccess: onClose,
    onSettled: () => client.invalidateQueries({ queryKey: [hub] }),
  });
  const isEntity = id.startsWith("@");
  return (
    <FormDialog
      title="Give up on the held work"
      verb="Give up"
      danger
      busy={giveUp.isPending}
      error={giveUp.error}
      command={command(isEntity ? "entity retry" : "instance retry", [id], { hub, "no-hold": true })}
      onSubmit={() => giveUp.mutate()}
      onClose={onClose}
    >
      <p className="soft">
        Longhaul sends the held work of <Part kind="name" text={id} /> to a worker once more, and applies the response.
        If the problem persists,{" "}
        {isEntity
          ? "the held operations fail. Their callers receive the error, and signals are lost."
          : "the work fails. This usually fails the instance, and its parent receives the error."}{" "}
        A later rollback does not undo this.
      </p>
    </FormDialog>
  );
}
