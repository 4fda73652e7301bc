/** Asks with which run to compare an orchestration. It proposes the last completed one with the same name. */
import { useQuery } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { useState } from "react";
import { orchestrations } from "../api/queries";
import type { Orchestration } from "../api/types";
import { term } from "../logic/filter";
import { FormDialog } from "../parts/Dialog";
import { ErrorNote } from "../parts/ErrorNote";
import { TextField } from "../parts/Field";
import { Time } from "../parts/Time";

export function CompareDialog({
  hub,
  instance,
  onClose,
}: {
  hub: string;
  instance: Orchestration;
  onClose: () => void;
}) {
  const { instanceId, name } = instance;
  const [typed, setTyped] = useState<string>();
  const q = `${term("name", name)} status:completed`;
  // Two, because one of them may be this instance.
  const found = useQuery(orchestrations(hub, { q, root: false, sort: "-ended" }, 2));
  const proposed = found.data?.items.find((row) => row.instanceId !== instanceId);
  const other = (typed ?? proposed?.instanceId ?? "").trim();
  const navigate = useNavigate();
  return (
    <FormDialog
      title="Compare with another run"
      verb="Compare"
      busy={false}
      error={null}
      reason={
        other === ""
          ? "Enter the ID of an orchestration."
          : other === instanceId
            ? "This is the same orchestration. Enter the ID of another one."
            : undefined
      }
      onSubmit={() => void navigate({ to: "/hubs/$hub/compare", params: { hub }, search: { a: instanceId, b: other } })}
      onClose={onClose}
    >
      <TextField
        label="Instance ID"
        value={typed ?? proposed?.instanceId ?? ""}
        onChange={setTyped}
        hint={
          proposed && other === proposed.instanceId ? (
            <>
              The last {name} that has completed, <Time at={proposed.completedAt} />.
            </>
          ) : found.data && !proposed ? (
            `No other ${name} has completed.`
          ) : undefined
        }
        autoFocus
      />
      {found.error && <ErrorNote error={found.error} />}
    </FormDialog>
  );
}
