/**
 * The dialog for a change of a task queue or of a pause. It asks again if the change lets paused work go, and names the
 * partitions that have not confirmed the change.
 */
import { useMutation, useQueryClient } from "@tanstack/react-query";
import type { ComponentProps, ReactNode } from "react";
import { ApiError } from "../api/client";
import { hubs } from "../api/queries";
import type { QueuesChanged } from "../api/types";
import { Button } from "../parts/Button";
import { Dialog, FormDialog } from "../parts/Dialog";

interface Props extends Omit<ComponentProps<typeof FormDialog>, "busy" | "error" | "onSubmit" | "children"> {
  hub: string;
  /** Makes the change. `keepPauses` is the parameter of that name: false once the user has agreed to end a pause. */
  send: (keepPauses: boolean) => Promise<QueuesChanged>;
  /** Called instead of `onClose` once the change is made. */
  onDone?: () => void;
  children: (error: Error | null) => ReactNode;
}

export function ChangeDialog({ hub, send, onDone, children, ...dialog }: Props) {
  const client = useQueryClient();
  const done = onDone ?? dialog.onClose;
  const act = useMutation({
    mutationFn: ({ keepPauses }: { keepPauses: boolean; command: string | undefined }) => send(keepPauses),
    onSuccess: ({ unconfirmedPartitions }) => {
      void client.invalidateQueries({ queryKey: [hub] });
      void client.invalidateQueries({ queryKey: hubs.queryKey });
      if (unconfirmedPartitions.length === 0) done();
    },
  });
  const late = act.data?.unconfirmedPartitions ?? [];
  if (late.length > 0) {
    return (
      <Dialog title={dialog.title} onClose={done}>
        <p className="note warning" role="alert">
          The change is stored, but may not apply everywhere yet. These partitions have not confirmed it:{" "}
          {late.join(", ")}.
        </p>
        <div className="foot">
          <Button onClick={done}>Close</Button>
        </div>
      </Dialog>
    );
  }
  // The warning holds only for the values with which it came.
  const endsPause =
    act.error instanceof ApiError && act.error.field === "keepPauses" && act.variables?.command === dialog.command;
  return (
    <FormDialog
      {...dialog}
      {...(endsPause && { verb: `${dialog.verb} anyway`, danger: true })}
      busy={act.isPending}
      error={act.error}
      onSubmit={() => act.mutate({ keepPauses: !endsPause, command: dialog.command })}
    >
      {children(act.error)}
    </FormDialog>
  );
}
