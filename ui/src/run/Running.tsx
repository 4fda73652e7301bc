/** The progress of an activity that a worker is running, and its redelivery. */
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";
import { change } from "../api/client";
import type { PendingItem } from "../api/types";
import { command } from "../logic/cli";
import { visible } from "../logic/phrase";
import { ChangeButton } from "../parts/Button";
import { FormDialog } from "../parts/Dialog";
import { Time } from "../parts/Time";
import { useRight } from "../parts/useObstacle";
import { retryPath } from "../verdict/RetryNow";

interface Props {
  hub: string;
  /** ID of the activity's instance. */
  id: string;
  item: PendingItem;
  /** Whether a cancellation waits for the running activities. */
  isStopping: boolean;
}

export function Running(props: Props) {
  const { heartbeat } = props.item;
  const needs = { right: "manage", hub: props.hub } as const;
  const mayManage = useRight(needs);
  const [isAsking, setAsking] = useState(false);
  return (
    <section className="part" aria-label="Progress">
      <header>
        <h3 className="grow">Progress</h3>
        {mayManage && (
          <ChangeButton needs={needs} tiny onClick={() => setAsking(true)}>
            Redeliver…
          </ChangeButton>
        )}
      </header>
      <div className="heartbeat" tabIndex={0}>
        <p className="faint small">
          {heartbeat ? (
            <>
              Last heartbeat <Time at={heartbeat.at} />
            </>
          ) : (
            "No heartbeat has arrived."
          )}
        </p>
        {heartbeat?.progress !== undefined && <pre>{visible(heartbeat.progress, "prose")}</pre>}
      </div>
      {isAsking && <RedeliverDialog {...props} onClose={() => setAsking(false)} />}
    </section>
  );
}

function RedeliverDialog({ hub, id, item: { taskId }, isStopping, onClose }: Props & { onClose: () => void }) {
  const client = useQueryClient();
  const redeliver = useMutation({
    mutationFn: () => change("POST", retryPath(hub, id), { force: true, task: taskId }),
    onSuccess: onClose,
    onSettled: () => client.invalidateQueries({ queryKey: [hub] }),
  });
  return (
    <FormDialog
      title="Redeliver the activity"
      verb="Redeliver"
      danger
      busy={redeliver.isPending}
      error={redeliver.error}
      command={command("instance retry", [id], { hub, force: true, task: String(taskId) })}
      onSubmit={() => redeliver.mutate()}
      onClose={onClose}
    >
      <p className="soft">
        The activity is taken from its worker and delivered again. Longhaul cannot stop the running attempt, so the
        activity may run twice at the same time.
      </p>
      {isStopping && (
        <p className="note warning">
          A canceled activity fails instead of running again. The cleanup may then start while it is still running.
        </p>
      )}
    </FormDialog>
  );
}
