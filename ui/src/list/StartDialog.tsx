/** The dialog that starts an orchestration, optionally with the values of another one. */
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { useEffect, useState } from "react";
import { change, path } from "../api/client";
import { names, orchestration } from "../api/queries";
import type { Orchestration, StartRequest } from "../api/types";
import { command, inputOptions } from "../logic/cli";
import { readable } from "../logic/json";
import { usePreference } from "../logic/preferences";
import { readTags, writeTags } from "../logic/tags";
import { timeOfField } from "../logic/time";
import { FormDialog } from "../parts/Dialog";
import { ChoiceField, JsonField, TextField } from "../parts/Field";
import { TimeField } from "../parts/TimeField";
import { useObstacle } from "../parts/useObstacle";

interface Props {
  hub: string;
  /** Id of the instance whose name, version, tags and input fill the form. */
  like: string | undefined;
  onClose: () => void;
}

/** What happens to an existing instance with the same ID. */
const EXISTING = [
  ["keep", "Keep it, and start nothing"],
  ["replace-finished", "Replace it if it has finished"],
  ["replace", "Replace it even if it is running"],
] as const;

interface Form {
  name: string;
  id: string;
  version: string;
  input: string;
  tags: string;
  at: string;
  existing: (typeof EXISTING)[number][0];
}

const EMPTY: Form = { name: "", id: "", version: "", input: "", tags: "", at: "", existing: "keep" };

export function StartDialog({ hub, like, onClose }: Props) {
  const [form, setForm] = useState(EMPTY);
  const set = (part: Partial<Form>) => setForm((old) => ({ ...old, ...part }));
  const existing = form.id.trim() === "" ? "keep" : form.existing;
  const known = useQuery(names(hub)).data?.orchestrations ?? [];
  const model = useQuery({
    ...orchestration(hub, like ?? ""),
    enabled: like !== undefined,
    refetchInterval: false,
  }).data;
  useEffect(() => {
    if (model) set(copied(model));
  }, [model]);

  const navigate = useNavigate();
  const client = useQueryClient();
  const tags = readTags(form.tags);
  const style = usePreference("time");
  const at = form.at && new Date(timeOfField(form.at, style)).toISOString();
  const start = useMutation({
    mutationFn: () =>
      change<{ instanceId: string }>(
        "POST",
        `${path("hubs", hub)}/orchestrations`,
        asStart({ ...form, at, existing }, tags.tags),
      ),
    onSuccess: ({ instanceId }) => {
      void client.invalidateQueries({ queryKey: [hub] });
      void navigate({ to: "/hubs/$hub/orchestrations/$id", params: { hub, id: instanceId } });
    },
  });
  const replaceObstacle = useObstacle({ right: "manage", hub });
  const cutInput = like !== undefined && model?.input?.truncated;
  return (
    <FormDialog
      title={like === undefined ? "Start an orchestration" : "Start one like this"}
      verb="Start"
      busy={start.isPending}
      error={start.error}
      reason={
        form.name.trim() === ""
          ? "Enter the name of the orchestration."
          : (tags.wrong ?? (existing === "replace" ? replaceObstacle : undefined))
      }
      needs={{ right: "start", hub }}
      command={command("instance start", [form.name.trim() || "NAME"], {
        hub,
        id: form.id.trim(),
        version: form.version.trim(),
        ...inputOptions(form.input),
        tag: Object.entries(tags.tags).map(([key, value]) => `${key}=${value}`),
        at,
        "replace-finished": existing === "replace-finished",
        replace: existing === "replace",
      })}
      onSubmit={() => start.mutate()}
      onClose={onClose}
    >
      <TextField
        label="Name"
        value={form.name}
        onChange={(name) => set({ name })}
        options={known.map(({ name }) => name)}
        hint="The name that your worker registered."
        autoFocus
      />
      <JsonField label="Input" value={form.input} onChange={(input) => set({ input })} />
      {cutInput && (
        <p className="note warning small">Only the beginning of the input was copied, because it is long.</p>
      )}
      <div className="pair">
        <TextField label="Instance ID" value={form.id} onChange={(id) => set({ id })} placeholder="generated" />
        <TextField label="Version" value={form.version} onChange={(version) => set({ version })} placeholder="none" />
        <TextField
          label="Tags"
          value={form.tags}
          onChange={(text) => set({ tags: text })}
          placeholder="team=pay, region=eu"
          wrong={tags.wrong}
        />
        <TimeField label="Start at" value={form.at} onChange={(at) => set({ at })} />
      </div>
      {form.id.trim() !== "" && (
        <ChoiceField
          label="If the ID is taken"
          value={existing}
          choices={EXISTING}
          onChange={(choice) => set({ existing: choice })}
        />
      )}
    </FormDialog>
  );
}

function copied({ name, version = "", tags, input }: Orchestration) {
  return { name, version, tags: writeTags(tags ?? {}), input: readable(input?.text ?? "") };
}

function asStart(form: Form, tags: Record<string, string>): StartRequest {
  return {
    name: form.name.trim(),
    ...(form.id.trim() && { instanceId: form.id.trim() }),
    ...(form.version.trim() && { version: form.version.trim() }),
    ...(form.input.trim() && { inputText: form.input }),
    ...(form.at && { scheduledStart: form.at }),
    ...(Object.keys(tags).length > 0 && { tags }),
    ...(form.existing === "replace-finished" && { replaceFinished: true }),
    ...(form.existing === "replace" && { replace: true }),
  };
}
