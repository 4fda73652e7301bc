/** Raises the payload limit of a task hub, which is also the limit of its entities' states. */
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { SlidersHorizontal } from "lucide-react";
import { useState } from "react";
import { change, path } from "../api/client";
import { command } from "../logic/cli";
import { ChangeButton } from "../parts/Button";
import { FormDialog } from "../parts/Dialog";
import { TextField } from "../parts/Field";

export function RaiseLimit({ hub, tone }: { hub: string; tone?: "primary" }) {
  const [limit, setLimit] = useState<string>();
  const client = useQueryClient();
  const save = useMutation({
    mutationFn: () => change("POST", path("hubs", hub, "settings"), { payloadLimit: limit?.trim() }),
    onSuccess: () => {
      void client.invalidateQueries({ queryKey: [hub] });
      setLimit(undefined);
    },
  });
  return (
    <>
      <ChangeButton needs={{ right: "own" }} tone={tone} onClick={() => setLimit("")}>
        <SlidersHorizontal />
        Raise limit…
      </ChangeButton>
      {limit !== undefined && (
        <FormDialog
          title="Raise the payload limit"
          verb="Save"
          busy={save.isPending}
          error={save.error}
          reason={limit.trim() === "" ? "Enter a limit." : undefined}
          command={command("hub set", [hub], { "payload-limit": limit.trim() || "SIZE" })}
          onSubmit={() => save.mutate()}
          onClose={() => setLimit(undefined)}
        >
          <p className="soft">
            It applies to all payloads and states of task hub {hub}. Held signals continue automatically.
          </p>
          <TextField label="Payload limit" placeholder="4MiB" value={limit} onChange={setLimit} autoFocus />
        </FormDialog>
      )}
    </>
  );
}
