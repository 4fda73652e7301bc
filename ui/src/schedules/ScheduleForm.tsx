/** The dialog that creates a schedule, or changes its settings. */
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";
import { change, path } from "../api/client";
import { names } from "../api/queries";
import type { Schedule, ScheduleRequest } from "../api/types";
import { command, inputOptions } from "../logic/cli";
import { usePreference } from "../logic/preferences";
import { absolute, timeOfField } from "../logic/time";
import { FormDialog } from "../parts/Dialog";
import { ChoiceField, JsonField, TextField } from "../parts/Field";
import { TimeField } from "../parts/TimeField";

const UNITS = { days: 86_400, hours: 3_600, minutes: 60, seconds: 1 };
type Unit = keyof typeof UNITS;

/** Without `schedule`, it creates one. */
export function ScheduleForm({ hub, schedule, onClose }: { hub: string; schedule?: Schedule; onClose: () => void }) {
  const style = usePreference("time");
  const [before] = useState(() => {
    const seconds = schedule?.intervalSeconds ?? UNITS.hours;
    const unit = (Object.keys(UNITS) as Unit[]).find((name) => seconds % UNITS[name] === 0) ?? "seconds";
    const field = (at: string | undefined) =>
      at === undefined ? "" : absolute(Date.parse(at), style).replace(" ", "T");
    return {
      id: schedule?.id ?? "",
      orchestration: schedule?.orchestration ?? "",
      every: String(seconds / UNITS[unit]),
      unit,
      input: schedule?.orchestrationInput?.text ?? "",
      instanceId: schedule?.orchestrationInstanceId ?? "",
      start: field(schedule?.startAt),
      end: field(schedule?.endAt),
    };
  });
  const [form, setForm] = useState(before);
  const bind = <K extends keyof typeof form>(key: K) => ({
    value: form[key],
    onChange: (value: (typeof form)[K]) => setForm({ ...form, [key]: value }),
  });
  const changed = (key: keyof typeof form) =>
    form[key] === before[key] || form[key].trim() === "" ? undefined : form[key].trim();
  const time = (text: string | undefined) => text && new Date(timeOfField(text, style)).toISOString();
  const seconds = Number(form.every) * UNITS[form.unit];
  const request: ScheduleRequest = {
    id: changed("id"),
    orchestration: changed("orchestration"),
    intervalSeconds: seconds === schedule?.intervalSeconds ? undefined : seconds,
    inputText: changed("input"),
    orchestrationInstanceId: changed("instanceId"),
    startAt: time(changed("start")),
    endAt: time(changed("end")),
  };
  const client = useQueryClient();
  const save = useMutation({
    mutationFn: () => change("POST", path("hubs", hub, "schedules", ...(schedule ? [schedule.id] : [])), request),
    onSuccess: () => {
      void client.invalidateQueries({ queryKey: [hub, "schedules"] });
      onClose();
    },
  });
  const obstacle = [
    form.id.trim() === "" && "The schedule needs an ID.",
    form.orchestration.trim() === "" && "The orchestration needs a name.",
    !(seconds >= 1) && "The interval must be at least 1 second.",
    (["input", "instanceId", "start", "end"] as const).some((key) => before[key] !== "" && form[key].trim() === "") &&
      "The SDKs cannot remove a setting. Delete the schedule, and create it again.",
    schedule?.orchestrationInput?.truncated &&
      request.inputText !== undefined &&
      "The input is too long to be edited here.",
    Object.values(request).every((value) => value === undefined) && "Nothing is changed.",
  ].find((reason) => typeof reason === "string");
  return (
    <FormDialog
      title={<span className="wrap">{schedule ? `Edit ${schedule.id}` : "New schedule"}</span>}
      verb={schedule ? "Save" : "Create"}
      busy={save.isPending}
      error={save.error}
      reason={obstacle}
      command={command(schedule ? "schedule set" : "schedule create", [form.id.trim() || "ID"], {
        hub,
        orchestration: request.orchestration,
        every: request.intervalSeconds ? `${request.intervalSeconds}s` : undefined,
        ...inputOptions(request.inputText ?? ""),
        "instance-id": request.orchestrationInstanceId,
        start: request.startAt,
        end: request.endAt,
      })}
      onSubmit={() => save.mutate()}
      onClose={onClose}
    >
      <p className="soft">
        A worker with scheduled tasks applies the change, so it may take a moment. If the worker rejects it, the page of
        the entity <span className="mono wrap">@schedule@{form.id.trim() || "ID"}</span> has the reason.
      </p>
      <div className="pair">
        {!schedule && <TextField label="Schedule ID" autoFocus {...bind("id")} />}
        <TextField
          label="Orchestration"
          options={useQuery(names(hub)).data?.orchestrations.map(({ name }) => name)}
          {...bind("orchestration")}
        />
      </div>
      <div className="pair">
        <TextField label="Every" {...bind("every")} />
        <ChoiceField
          label="Unit"
          choices={(Object.keys(UNITS) as Unit[]).map((unit) => [unit, unit] as const)}
          {...bind("unit")}
        />
      </div>
      <JsonField label="Input" {...bind("input")} />
      <div className="pair">
        <TimeField label="First run" {...bind("start")} />
        <TimeField label="End" {...bind("end")} />
      </div>
      <TextField
        label="Instance ID of all runs"
        hint="With one ID, runs cannot overlap. By default, each has its own."
        {...bind("instanceId")}
      />
    </FormDialog>
  );
}
