/** The page for task hubs: their figures and settings, with buttons to create, configure, pause and delete them. */
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { useMemo, useState } from "react";
import { change, path } from "../api/client";
import { hubs } from "../api/queries";
import type { Hub, OnCodeMismatch } from "../api/types";
import { countColumn } from "../list/hubColumns";
import { command } from "../logic/cli";
import { count } from "../logic/numbers";
import { ChangeButton } from "../parts/Button";
import { type Column, DataTable } from "../parts/DataTable";
import { FormDialog } from "../parts/Dialog";
import { Loaded } from "../parts/ErrorNote";
import { ChoiceField, TextField } from "../parts/Field";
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
  const [configuring, setConfiguring] = useState<Hub>();
  const columns = useMemo(() => hubColumns(setAsked, setPausing, setConfiguring), []);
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
              narrow={[["name", "state", "mismatch", "retention"], "Running", "Failed", "actions"]}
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
      {configuring && <CodeMismatchSetting hub={configuring} onClose={() => setConfiguring(undefined)} />}
      {pausing && <PauseDialog {...pausing} onClose={() => setPausing(undefined)} />}
    </>
  );
}

function hubColumns(
  onDelete: (hub: Hub) => void,
  onPause: (pausing: Pausing) => void,
  onConfigure: (hub: Hub) => void,
): Column<Hub>[] {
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
      id: "mismatch",
      title: "Code mismatch",
      value: (hub) => hub.onCodeMismatch ?? "fail",
      cell: (hub) => {
        const setting = hub.onCodeMismatch === "hold" ? "Hold work" : "Fail work";
        return (
          <ChangeButton
            needs={{ right: "own" }}
            tiny
            onClick={() => onConfigure(hub)}
            aria-label={`${setting} on a code mismatch in ${hub.name}`}
          >
            {setting}
          </ChangeButton>
        );
      },
    },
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

type MismatchChoice = OnCodeMismatch | "default";

const MISMATCH_CHOICES: [MismatchChoice, string][] = [
  ["hold", "Hold the work (recommended)"],
  ["fail", "Fail the work"],
  ["default", "Use the server’s default"],
];

function CodeMismatchSetting({ hub, onClose }: { hub: Hub; onClose: () => void }) {
  const current = hub.onCodeMismatch ?? "fail";
  const isOverridden = hub.overridesOnCodeMismatch === true;
  const [choice, setChoice] = useState<MismatchChoice>(isOverridden ? current : "default");
  const save = useMutation({
    mutationFn: () => change<Hub>("POST", path("hubs", hub.name, "settings"), { onCodeMismatch: choice }),
    onSuccess: useHubChange(onClose),
  });
  const mayFailHeldWork = current === "hold" && (choice === "fail" || (choice === "default" && isOverridden));
  const hints: Record<MismatchChoice, string> = {
    hold: "The work waits for a worker with matching code, so rolling back the deployment repairs it.",
    fail: "The work fails like any other error, as it does on Azure.",
    default: `The server setting hubs.on_code_mismatch applies${isOverridden ? "" : `, which is “${current}”`}.`,
  };
  return (
    <FormDialog
      title={`Code mismatches in ${hub.name}`}
      verb="Save"
      danger={mayFailHeldWork}
      busy={save.isPending}
      error={save.error}
      command={command("hub set", [hub.name], { "on-code-mismatch": choice })}
      onSubmit={() => save.mutate()}
      onClose={onClose}
    >
      <p className="soft">
        After a bad deployment, a worker’s code may no longer match a running orchestration, or may lack an
        orchestration, activity or entity.
      </p>
      <ChoiceField
        label="On a code mismatch"
        value={choice}
        choices={MISMATCH_CHOICES}
        onChange={setChoice}
        hint={hints[choice]}
      />
      {mayFailHeldWork && (
        <p className="failed">
          {choice === "fail" ? "Any" : "If the default is “fail”, any"} work that is held now is retried immediately,
          and fails unless the code matches.
        </p>
      )}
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
