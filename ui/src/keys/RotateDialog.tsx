/** The dialog that replaces a key. */
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";
import type { Key, NewKey } from "../api/types";
import { change } from "../api/client";
import { keys, session } from "../api/queries";
import { signInWith } from "../api/signIn";
import { command } from "../logic/cli";
import { FormDialog } from "../parts/Dialog";
import { ChoiceField } from "../parts/Field";
import { pathOfKey } from "./paths";

/** Periods in days. */
const OVERLAPS = [
  ["7", "For 7 days"],
  ["1", "For 1 day"],
  ["30", "For 30 days"],
  ["0", "Not at all"],
] as const;

const DAY = 86_400;

interface Props {
  old: Key;
  onCreated: (key: NewKey) => void;
  onClose: () => void;
}

export function RotateDialog({ old, onCreated, onClose }: Props) {
  const { name } = old;
  const [days, setDays] = useState<(typeof OVERLAPS)[number][0]>("7");
  const client = useQueryClient();
  const rotate = useMutation({
    mutationFn: async () => {
      const isOwn = client.getQueryData(session.queryKey)?.subject === `the key ${name}`;
      const key = await change<NewKey>("POST", `${pathOfKey(old)}/rotate`, { overlapSeconds: Number(days) * DAY });
      // The session ends with the old key, and the sign-in page would cover the new one. A failure must not lose it either.
      if (isOwn) await signInWith(key.secret, client).catch(() => {});
      return key;
    },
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
