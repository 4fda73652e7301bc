/** The dialog that creates a key. */
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";
import type { NewKey, Role } from "../api/types";
import { change } from "../api/client";
import { keys } from "../api/queries";
import { command } from "../logic/cli";
import { isOfCluster } from "../logic/rights";
import { FormDialog } from "../parts/Dialog";
import { ChoiceField, TextField } from "../parts/Field";

const ROLES: [role: Role, title: string][] = [
  ["contributor", "contributor: everything with instances, as most programs need"],
  ["reader", "reader: sees instances"],
  ["client", "client: starts instances and sees them"],
  ["worker", "worker: takes work items"],
  ["maintainer", "maintainer: a contributor that also sets the limits of task queues"],
  ["operator", "operator: operates the cluster, sees no payloads"],
  ["admin", "admin: everything"],
];

/** Periods in days. */
const PERIODS = [
  ["", "Never"],
  ["30", "After 30 days"],
  ["90", "After 90 days"],
  ["365", "After a year"],
] as const;

const DAY = 86_400;

export function KeyForm({ onCreated, onClose }: { onCreated: (key: NewKey) => void; onClose: () => void }) {
  const [name, setName] = useState("");
  const [role, setRole] = useState<Role>("contributor");
  const [hubText, setHubText] = useState("*");
  const [days, setDays] = useState<(typeof PERIODS)[number][0]>("");
  const client = useQueryClient();
  const isGlobal = isOfCluster(role);
  const hubs = isGlobal ? [] : hubText.split(/[\s,]+/).filter(Boolean);
  const create = useMutation({
    mutationFn: () =>
      change<NewKey>("POST", "/keys", {
        name: name.trim(),
        role,
        hubs,
        ...(days && { expiresInSeconds: Number(days) * DAY }),
      }),
    onSuccess: (key) => {
      void client.invalidateQueries({ queryKey: keys.queryKey });
      onCreated(key);
    },
  });
  return (
    <FormDialog
      title="New key"
      verb="Create"
      busy={create.isPending}
      error={create.error}
      reason={
        name.trim() === "" ? "Enter a name." : !isGlobal && hubs.length === 0 ? "Enter the task hubs, or *." : undefined
      }
      command={command("key create", [name.trim() || "NAME"], {
        role,
        hub: hubs.join() === "*" ? [] : hubs,
        expires: days && `${days}days`,
      })}
      onSubmit={() => create.mutate()}
      onClose={onClose}
    >
      <TextField
        label="Name"
        value={name}
        onChange={setName}
        hint="Such as the name of the program that uses it."
        autoFocus
      />
      <ChoiceField label="Role" value={role} choices={ROLES} onChange={setRole} />
      {!isGlobal && (
        <TextField
          label="Task hubs"
          value={hubText}
          onChange={setHubText}
          hint="Names, or beginnings of names with *, separated by commas."
        />
      )}
      <ChoiceField label="Expires" value={days} choices={PERIODS} onChange={setDays} />
    </FormDialog>
  );
}
