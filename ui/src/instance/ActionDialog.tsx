/** The dialog for an action on one orchestration, with its parameters and the equivalent command. */
import { type QueryClient, useMutation, useQueryClient } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { useState } from "react";
import { change, path } from "../api/client";
import { useDeletion } from "../api/deletions";
import { why } from "../api/queries";
import type { ActionName, Orchestration } from "../api/types";
import { command, inputOptions, type Option } from "../logic/cli";
import { hasDueTime } from "../logic/schedules";
import { FormDialog } from "../parts/Dialog";
import { Check, JsonField, TextField } from "../parts/Field";
import { EventNameField } from "./EventNameField";

interface Form {
  event: string;
  input: string;
  reason: string;
  recursive: boolean;
  newId: boolean;
}

interface About {
  title: string;
  verb: string;
  dismiss?: string;
  means: string;
  danger?: true;
  fields: (keyof Form)[];
  /** Name of the action in the API and on the command line. */
  path: string;
  body: (form: Form) => object;
  options: (form: Form) => Record<string, Option>;
}

const withReason = ({ reason }: Form) => ({ ...(reason && { reason }) });

/** Rewinds and cancellations have dialogs of their own. */
type SimpleAction = Exclude<ActionName, "rewind" | "cancel">;

const ABOUT: Record<SimpleAction, About> = {
  retry: {
    title: "Retry now",
    verb: "Retry",
    means:
      "Steps that have failed more than once and are waiting for their next attempt are retried now. Parked work is offered to workers.",
    fields: [],
    path: "retry",
    body: () => ({}),
    options: () => ({}),
  },
  raiseEvent: {
    title: "Raise an event",
    verb: "Raise",
    means: "The orchestration receives the event when it waits for one with this name.",
    fields: ["event", "input"],
    path: "raise-event",
    body: ({ event, input }) => ({ name: event, ...(input.trim() && { inputText: input }) }),
    options: ({ input }) => inputOptions(input),
  },
  suspend: {
    title: "Suspend",
    verb: "Suspend",
    means:
      "Work that has already started finishes. After that, the orchestration does not continue until you resume it.",
    fields: ["reason"],
    path: "suspend",
    body: withReason,
    options: withReason,
  },
  resume: {
    title: "Resume",
    verb: "Resume",
    means: "The orchestration continues where it stopped, and receives all events that arrived in the meantime.",
    fields: ["reason"],
    path: "resume",
    body: withReason,
    options: withReason,
  },
  terminate: {
    title: "Terminate",
    verb: "Terminate",
    danger: true,
    means:
      "The orchestration ends immediately, unless it has finished, and its queued activities are dropped. Running activities are not interrupted, but their results are ignored. To let its code clean up, cancel it instead.",
    fields: ["reason", "recursive"],
    path: "terminate",
    body: (form) => ({ ...withReason(form), recursive: form.recursive }),
    options: (form) => ({ ...withReason(form), "keep-children": !form.recursive }),
  },
  restart: {
    title: "Restart",
    verb: "Restart",
    means: "The orchestration starts again from the beginning, with the same name and input.",
    fields: ["newId"],
    path: "restart",
    body: ({ newId }) => ({ newInstanceId: newId }),
    options: ({ newId }) => ({ "same-id": !newId }),
  },
  purge: {
    title: "Purge",
    verb: "Purge",
    danger: true,
    means: "The orchestration is deleted with its history, input and output. This cannot be undone.",
    fields: ["recursive"],
    path: "purge",
    body: ({ recursive }) => ({ recursive }),
    options: ({ recursive }) => ({ recursive }),
  },
};

/** Returns the description of an action. Two of them have another effect on an instance whose cancellation is stuck. */
function aboutOf(action: SimpleAction, { status, cancellation }: Orchestration): About {
  const about = ABOUT[action];
  const state = cancellation?.state;
  if (action === "retry" && state === "ignored") {
    const means =
      "The deployed code receives the event longhaul.cancel again. First deploy code that listens for this event.";
    return { ...about, means };
  }
  if (action === "resume" && status !== "Suspended" && (state === "ignored" || state === "deferred")) {
    const means = "The cancellation is withdrawn. The orchestration continues, and runs its remaining steps.";
    return { ...about, title: "Withdraw the cancellation", dismiss: "Close", means, fields: [] };
  }
  return about;
}

export function ActionDialog({
  hub,
  instance,
  action,
  onClose,
}: {
  hub: string;
  instance: Orchestration;
  action: SimpleAction;
  onClose: () => void;
}) {
  const about = aboutOf(action, instance);
  const id = instance.instanceId;
  const client = useQueryClient();
  const [form, setForm] = useState<Form>(() => ({
    event: awaited(client, hub, id),
    input: "",
    reason: "",
    recursive: true,
    newId: !hasDueTime(id),
  }));
  const set = (part: Partial<Form>) => setForm((old) => ({ ...old, ...part }));
  const navigate = useNavigate();
  const url = path("hubs", hub, "orchestrations", id);
  const send = () => change<{ instanceId: string }>("POST", `${url}/${about.path}`, about.body(form));
  const deletion = useDeletion(url);
  const act = useMutation({
    mutationFn: () => (action === "purge" ? deletion(send) : send()),
    onSuccess: async ({ instanceId }) => {
      if (action === "purge") {
        await navigate({ to: "/hubs/$hub/orchestrations", params: { hub }, replace: true });
      } else {
        onClose();
        if (instanceId !== id) await navigate({ to: "/hubs/$hub/orchestrations/$id", params: { hub, id: instanceId } });
      }
      void client.invalidateQueries({ queryKey: [hub] });
    },
  });
  const asks = (field: keyof Form) => about.fields.includes(field);
  const startsSecond = action === "restart" && instance.completedAt === undefined;
  const [isSure, setSure] = useState(false);
  const obstacle = (): string | undefined => {
    if (asks("event") && form.event.trim() === "") return "Enter the name of the event.";
    if (!startsSecond) return undefined;
    if (!form.newId) return "It is still running. Terminate it first, or use a new instance ID.";
    return isSure ? undefined : "Confirm that you want a second one.";
  };
  return (
    <FormDialog
      title={about.title}
      verb={about.verb}
      {...(about.dismiss && { dismiss: about.dismiss })}
      {...(about.danger && { danger: true })}
      busy={act.isPending}
      error={act.error}
      reason={obstacle()}
      command={command(`instance ${about.path}`, action === "raiseEvent" ? [id, form.event.trim() || "NAME"] : [id], {
        hub,
        ...about.options(form),
      })}
      onSubmit={() => act.mutate()}
      onClose={onClose}
    >
      <p className="soft">{about.means}</p>
      {startsSecond && (
        <div className="note warning">
          <strong>This orchestration has not finished.</strong>
          <span>A restart starts a second one with the same input, and both run at the same time.</span>
          <Check label="Start a second one" value={isSure} onChange={setSure} />
        </div>
      )}
      {asks("event") && (
        <EventNameField
          hub={hub}
          orchestration={instance.name}
          value={form.event}
          onChange={(event) => set({ event })}
        />
      )}
      {asks("input") && <JsonField label="Content" value={form.input} onChange={(input) => set({ input })} />}
      {asks("reason") && (
        <TextField
          label="Reason"
          value={form.reason}
          onChange={(reason) => set({ reason })}
          hint="Stored in the history."
          autoFocus
        />
      )}
      {asks("recursive") && (
        <Check label="Include sub-orchestrations" value={form.recursive} onChange={(recursive) => set({ recursive })} />
      )}
      {asks("newId") && (
        <Check
          label="Use a new instance ID. Otherwise this instance and its history are replaced."
          value={form.newId}
          onChange={(newId) => set({ newId })}
        />
      )}
    </FormDialog>
  );
}

/** Returns the name of the event for which the orchestration waits, if the explanation on the page contains it. */
function awaited(client: QueryClient, hub: string, id: string): string {
  const known = client.getQueryData(why(hub, "orchestrations", id).queryKey);
  return known?.reasons.find((reason) => reason.kind === "external-event")?.name ?? "";
}
