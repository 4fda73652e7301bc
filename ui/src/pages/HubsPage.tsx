/** The page for task hubs: their figures and retention, with buttons to create, pause and delete them. */
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { useMemo, useState } from "react";
import { change, path } from "../api/client";
import { hubs } from "../api/queries";
import type { Hub } from "../api/types";
import { countColumn } from "../list/hubColumns";
import { command } from "../logic/cli";
import { count } from "../logic/numbers";
import { ChangeButton } from "../parts/Button";
import { type Column, DataTable } from "../parts/DataTable";
import { FormDialog } from "../parts/Dialog";
import { Loaded } from "../parts/ErrorNote";
import { TextField } from "../parts/Field";
import { Figure } from "../parts/Figure";
import { PauseDialog, PauseState, type PauseVerb, toPause } from "../queues/Pause";

interface Pausing {
  hub: string;
  verb: PauseVerb;
}

export function HubsPage() {
  const query = useQuery(hubs);
  const [asked, setAsked] = useState<"new" | Hub>();
  const [pausing, setPausing] = useState<Pausing>();
  const columns = useMemo(() => hubColumns(setAsked, setPausing), []);
  const close = () => setAsked(undefined);
  const fixed =
    query.data?.items[0]?.manageable === false
      ? "Task hubs are defined in the configuration of this server."
      : undefined;
  return (
    <>
      <header>
        <h1>Task hubs</h1>
        <span className="grow" />
        <ChangeButton needs={{ right: "operate" }} tone="primary" reason={fixed} onClick={() => setAsked("new")}>
          New hub…
        </ChangeButton>
      </header>
      <Loaded query={query}>
        {({ items, dynamic }) => (
          <section className="stack">
            <DataTable
              label="Task hubs"
              narrow={[["name", "state", "retention"], "Running", "Failed", "actions"]}
              columns={columns}
              rows={items}
              rowKey={(hub) => hub.name}
            />
            <p className="soft">The numbers include sub-orchestrations.</p>
            {dynamic && <p className="soft">A task hub is created when an application first uses its name.</p>}
          </section>
        )}
      </Loaded>
      {asked === "new" && <NewHub onClose={close} />}
      {typeof asked === "object" && <DeleteHub hub={asked} onClose={close} />}
      {pausing && <PauseDialog {...pausing} onClose={() => setPausing(undefined)} />}
    </>
  );
}

function hubColumns(onDelete: (hub: Hub) => void, onPause: (pausing: Pausing) => void): Column<Hub>[] {
  const figure = (id: string, title: string, value: (hub: Hub) => number): Column<Hub> => ({
    id,
    title,
    number: true,
    value,
    cell: (hub) => <Figure value={value(hub)} />,
  });
  return [
    {
      id: "name",
      title: "Name",
      value: (hub) => hub.name,
      cell: (hub) => (
        <Link to="/hubs/$hub/orchestrations" params={{ hub: hub.name }} data-row>
          <strong>{hub.name}</strong>
        </Link>
      ),
    },
    {
      id: "state",
      title: "State",
      value: (hub) => (hub.pause ? 1 : 0),
      cell: (hub) => <PauseState pause={hub.pause} />,
    },
    countColumn(),
    countColumn("Running"),
    countColumn("Failed"),
    figure("queued", "Queued", (hub) => hub.queued),
    figure("workers", "Workers", (hub) => hub.workers),
    {
      id: "retention",
      title: "Retention",
      wide: true,
      cell: (hub) => (
        <span className="soft" title={`Set by ${hub.retention.origin}`}>
          {hub.retention.description}
        </span>
      ),
    },
    {
      id: "actions",
      title: <span className="unseen">Actions</span>,
      cell: (hub) => (
        <>
          <ChangeButton
            needs={toPause(hub.name)}
            tone="plain"
            tiny
            onClick={() => onPause({ hub: hub.name, verb: hub.pause ? "resume" : "pause" })}
            aria-label={`${hub.pause ? "Resume" : "Pause"} ${hub.name}`}
          >
            {hub.pause ? "Resume" : "Pause"}
          </ChangeButton>
          <ChangeButton
            needs={{ right: "own" }}
            tone="plain"
            tiny
            reason={hub.manageable ? undefined : "Task hubs are defined in the configuration of this server."}
            onClick={() => onDelete(hub)}
            aria-label={`Delete ${hub.name}`}
          >
            Delete
          </ChangeButton>
        </>
      ),
    },
  ];
}

function useHubChange(onClose: () => void) {
  const client = useQueryClient();
  return () => {
    void client.invalidateQueries();
    onClose();
  };
}

function NewHub({ onClose }: { onClose: () => void }) {
  const [name, setName] = useState("");
  const create = useMutation({
    mutationFn: () => change<Hub>("POST", "/hubs", { name: name.trim() }),
    onSuccess: useHubChange(onClose),
  });
  return (
    <FormDialog
      title="New task hub"
      verb="Create"
      busy={create.isPending}
      error={create.error}
      reason={name.trim() === "" ? "Enter a name." : undefined}
      command={command("hub create", [name.trim() || "NAME"])}
      onSubmit={() => create.mutate()}
      onClose={onClose}
    >
      <TextField
        label="Name"
        value={name}
        onChange={setName}
        hint="Task hubs are isolated: applications see only the orchestrations of their own hub."
        autoFocus
      />
    </FormDialog>
  );
}

function DeleteHub({ hub, onClose }: { hub: Hub; onClose: () => void }) {
  const [typed, setTyped] = useState("");
  const remove = useMutation({
    mutationFn: () => change<void>("DELETE", path("hubs", hub.name), { confirm: typed }),
    onSuccess: useHubChange(onClose),
  });
  return (
    <FormDialog
      title={`Delete ${hub.name}`}
      verb="Delete"
      danger
      busy={remove.isPending}
      error={remove.error}
      reason={typed === hub.name ? undefined : "Type the name of the task hub first."}
      command={command("hub delete", [hub.name], { yes: true })}
      onSubmit={() => remove.mutate()}
      onClose={onClose}
    >
      <p>
        Everything in it is deleted: {hub.counts ? `${count(hub.counts.total)} orchestrations` : "its orchestrations"},
        their histories, its entities and schedules. This cannot be undone.
      </p>
      <TextField label={`Type “${hub.name}” to confirm`} value={typed} onChange={setTyped} autoFocus />
    </FormDialog>
  );
}
