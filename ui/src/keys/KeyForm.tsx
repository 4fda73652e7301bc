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
  ["contributor", "contributor: full access to instances, for most applications"],
  ["reader", "reader: views instances"],
  ["client", "client: starts instances and views them"],
  ["worker", "worker: processes work items"],
  ["maintainer", "maintainer: a contributor that can also set task queue limits"],
  ["operator", "operator: operates the cluster, cannot view payloads"],
  ["admin", "admin: full access"],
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
      title="New API key"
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
        hint="For example, the name of the application that uses it."
        autoFocus
      />
      <ChoiceField label="Role" value={role} choices={ROLES} onChange={setRole} />
      {!isGlobal && (
        <TextField
          label="Task hubs"
          value={hubText}
          onChange={setHubText}
          hint="Comma-separated names, or prefixes ending in *."
        />
      )}
      <ChoiceField label="Expires" value={days} choices={PERIODS} onChange={setDays} />
    </FormDialog>
  );
}
