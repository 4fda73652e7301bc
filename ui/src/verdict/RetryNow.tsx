/** Ends the pause before the next attempt of a step, or offers parked or held work. It asks first if the pause may be a sleep of the code. */
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { RotateCw } from "lucide-react";
import { useState } from "react";
import { ApiError, change, path } from "../api/client";
import { command } from "../logic/cli";
import { ChangeButton } from "../parts/Button";
import { FormDialog } from "../parts/Dialog";
import { ErrorNote } from "../parts/ErrorNote";

const needsForce = (error: Error | null) => error instanceof ApiError && error.field === "force";

export const retryPath = (hub: string, id: string) =>
  path("hubs", hub, id.startsWith("@") ? "entities" : "orchestrations", id, "retry");

export function RetryNow({ hub, id }: { hub: string; id: string }) {
  const [isAsking, setAsking] = useState(false);
  const client = useQueryClient();
  const retry = useMutation({
    mutationFn: (force: boolean) => change("POST", retryPath(hub, id), force ? { force } : {}),
    onSuccess: () => setAsking(false),
    onError: (error) => needsForce(error) && setAsking(true),
    onSettled: () => client.invalidateQueries({ queryKey: [hub] }),
  });
  const error = needsForce(retry.error) ? null : retry.error;
  return (
    <>
      <ChangeButton
        needs={{ right: "manage", hub }}
        tone="primary"
        reason={retry.isPending ? "The request is being processed." : undefined}
        onClick={() => retry.mutate(false)}
      >
        <RotateCw />
        Retry now
      </ChangeButton>
      {error && !isAsking && <ErrorNote error={error} />}
      {isAsking && (
        <FormDialog
          title="Fire the timer now"
          verb="Fire"
          busy={retry.isPending}
          error={error}
          command={command("instance retry", [id], { hub, force: true })}
          onSubmit={() => retry.mutate(true)}
          onClose={() => setAsking(false)}
        >
          <p className="soft">
            A timer followed the failure, but it does not match an earlier retry backoff. If it belongs to a retry
            policy, the next attempt starts now. If your code handled the error and is sleeping or waiting for an event
            with a timeout, it will continue too early.
          </p>
        </FormDialog>
      )}
    </>
  );
}
