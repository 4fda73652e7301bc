/** The dialog that replaces a key. */
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";
import type { NewKey } from "../api/types";
import { change, path } from "../api/client";
import { keys } from "../api/queries";
import { command } from "../logic/cli";
import { FormDialog } from "../parts/Dialog";
import { ChoiceField } from "../parts/Field";

/** Periods in days. */
const OVERLAPS = [
  ["7", "For 7 days"],
  ["1", "For 1 day"],
  ["30", "For 30 days"],
  ["0", "Not at all"],
] as const;

const DAY = 86_400;

interface Props {
  name: string;
  onCreated: (key: NewKey) => void;
  onClose: () => void;
}

export function RotateDialog({ name, onCreated, onClose }: Props) {
  const [days, setDays] = useState<(typeof OVERLAPS)[number][0]>("7");
  const client = useQueryClient();
  const rotate = useMutation({
    mutationFn: () => change<NewKey>("POST", `${path("keys", name)}/rotate`, { overlapSeconds: Number(days) * DAY }),
    onSuccess: (key) => {
      void client.invalidateQueries({ queryKey: keys.queryKey });
      onCreated(key);
    },
  });
  return (
    <FormDialog
      title={<span className="wrap">{`Rotate ${name}`}</span>}
      verb="Rotate"
      busy={rotate.isPending}
      error={rotate.error}
      command={command("key rotate", [name], { overlap: `${days}days` })}
      onSubmit={() => rotate.mutate()}
      onClose={onClose}
    >
      <p className="soft">
        Creates a new API key with the same name, role and task hubs. Update your applications to use it.
      </p>
      <ChoiceField label="The old key stays valid" value={days} choices={OVERLAPS} onChange={setDays} />
    </FormDialog>
  );
}
