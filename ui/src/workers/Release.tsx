/** Gives the work items of a frozen worker to other workers. */
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";
import { change, path } from "../api/client";
import type { Worker } from "../api/types";
import { command } from "../logic/cli";
import { ChangeButton } from "../parts/Button";
import { FormDialog } from "../parts/Dialog";
import { useRight } from "../parts/useObstacle";

interface Props {
  hub: string;
  worker: Worker;
}

export function Release({ hub, worker }: Props) {
  const needs = { right: "manage", hub, or: "operate" } as const;
  const [isAsking, setAsking] = useState(false);
  if (!useRight(needs)) return null;
  return (
    <div className="line">
      <ChangeButton needs={needs} onClick={() => setAsking(true)}>
        Release…
      </ChangeButton>
      <span className="soft">If this worker is frozen, give its work items to other workers.</span>
      {isAsking && <ReleaseDialog hub={hub} worker={worker} onClose={() => setAsking(false)} />}
    </div>
  );
}

function ReleaseDialog({ hub, worker: { id, node }, onClose }: Props & { onClose: () => void }) {
  const client = useQueryClient();
  const release = useMutation({
    // Workers without an ID of their own can have the same one on several nodes.
    mutationFn: () => change("POST", path("hubs", hub, "workers", id, "release"), { node }),
    onSuccess: onClose,
    onSettled: () => client.invalidateQueries({ queryKey: [hub] }),
  });
  return (
    <FormDialog
      title="Release the worker"
      verb="Release"
      danger
      busy={release.isPending}
      error={release.error}
      command={command("worker release", [id], { hub, node: String(node) })}
      onSubmit={() => release.mutate()}
      onClose={onClose}
    >
      <p className="soft">
        Its work items go to other workers immediately. It gets no new work until all its activities have returned, or
        it is restarted.
      </p>
      <p className="note warning">Longhaul cannot stop these activities, so they may run twice at the same time.</p>
    </FormDialog>
  );
}
