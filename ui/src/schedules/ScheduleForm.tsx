/** The dialog that creates a schedule, or changes its settings. */
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";
import { ApiError } from "../api/client";
import { cronPreview, names } from "../api/queries";
import type { Schedule } from "../api/types";
import { command } from "../logic/cli";
import { usePreference } from "../logic/preferences";
import {
  addressOf,
  fieldsOf,
  obstacleOf,
  optionsOf,
  requestOf,
  type ScheduleFields,
  timeOf,
  type Unit,
  UNITS,
} from "../logic/schedules";
import { readTags } from "../logic/tags";
import { Button } from "../parts/Button";
import { Dialog, FormDialog } from "../parts/Dialog";
import { ErrorNote } from "../parts/ErrorNote";
import { ChoiceField, JsonField, TextField } from "../parts/Field";
import { Prose } from "../parts/Prose";
import { TimeField } from "../parts/TimeField";
import { useSettled } from "../parts/useSettled";
import { changeSchedule } from "./change";
import { Upcoming } from "./Runs";

const UNIT_CHOICES = (Object.keys(UNITS) as Unit[]).map((unit) => [unit, unit] as const);
const ZONES = [...new Set(["UTC", ...Intl.supportedValuesOf("timeZone")])];

type Bind = <K extends keyof ScheduleFields>(
  key: K,
) => { value: ScheduleFields[K]; onChange: (value: ScheduleFields[K]) => void };

interface Props {
  hub: string;
  /** Without it, the form creates a schedule. */
  schedule?: Schedule;
  /** Called with the schedule's ID if the change has not been applied yet. */
  onQueued?: (id: string) => void;
  onClose: () => void;
}

export function ScheduleForm({ hub, schedule, onQueued, onClose }: Props) {
  const style = usePreference("time");
  const [before] = useState(() => fieldsOf(schedule, style));
  const [form, setForm] = useState(before);
  const bind: Bind = (key) => ({ value: form[key], onChange: (value) => setForm({ ...form, [key]: value }) });
  const request = requestOf(form, schedule && before, style);
  const isCron = form.kind === "cron";
  const client = useQueryClient();
  const save = useMutation({
    mutationFn: () => changeSchedule(hub, schedule ? [addressOf(schedule)] : [], request),
    onSuccess: ({ outcome, warning }) => {
      void client.invalidateQueries({ queryKey: [hub, "schedules"] });
      if (outcome !== "applied") onQueued?.(form.id.trim());
      if (warning === undefined) onClose();
    },
  });
  if (save.data?.warning !== undefined) {
    return (
      <Dialog title="Saved with a warning" onClose={onClose}>
        <p className="note warning wrap">
          <Prose text={save.data.warning} />
        </p>
        <div className="foot">
          <Button onClick={onClose}>Close</Button>
        </div>
      </Dialog>
    );
  }
  return (
    <FormDialog
      title={<span className="wrap">{schedule ? `Edit ${schedule.id}` : "New schedule"}</span>}
      verb={schedule ? "Save" : "Create"}
      busy={save.isPending}
      error={save.error}
      reason={obstacleOf(form, request, schedule)}
      command={command(
        schedule ? "schedule set" : "schedule create",
        [schedule ? addressOf(schedule) : form.id.trim() || "ID"],
        {
          hub,
          ...optionsOf(request),
        },
      )}
      onSubmit={() => save.mutate()}
      onClose={onClose}
    >
      <div className="pair">
        {!schedule && <TextField label="Schedule ID" autoFocus {...bind("id")} />}
        <TextField
          label="Orchestration"
          options={useQuery(names(hub)).data?.orchestrations.map(({ name }) => name)}
          {...bind("orchestration")}
        />
      </div>
      {!schedule && (
        <ChoiceField<ScheduleFields["kind"]>
          label="Type"
          choices={[
            ["cron", "Cron schedule"],
            ["interval", "Interval schedule"],
          ]}
          hint={isCron ? "Works with every SDK." : "Needs a Python or .NET worker with scheduled tasks enabled."}
          {...bind("kind")}
        />
      )}
      {isCron ? (
        <CronTimes hub={hub} form={form} bind={bind} />
      ) : (
        <div className="pair">
          <TextField label="Every" {...bind("every")} />
          <ChoiceField label="Unit" choices={UNIT_CHOICES} {...bind("unit")} />
        </div>
      )}
      <JsonField label="Input" {...bind("input")} />
      <div className="pair">
        <TimeField label={isCron ? "Start" : "First run"} {...bind("start")} />
        <TimeField label="End" {...bind("end")} />
      </div>
      {isCron ? (
        <CronOptions bind={bind} wrongTags={request.tags && readTags(form.tags).wrong} />
      ) : (
        <TextField
          label="Instance ID of all runs"
          hint="With one ID, runs cannot overlap. By default, each has its own."
          {...bind("instanceId")}
        />
      )}
    </FormDialog>
  );
}

/** The expression and its time zone, with the runs that the server computes from them. */
function CronTimes({ hub, form, bind }: { hub: string; form: ScheduleFields; bind: Bind }) {
  const style = usePreference("time");
  const cron = useSettled(form.cron.trim());
  const timeZone = useSettled(form.timeZone.trim());
  const startAt = timeOf(useSettled(form.start), style);
  const endAt = timeOf(useSettled(form.end), style);
  const { data, error } = useQuery({ ...cronPreview(hub, { cron, timeZone, startAt, endAt }), enabled: cron !== "" });
  const wrong = (field: string) =>
    error instanceof ApiError && error.field === field
      ? [error.message, error.hint?.text].filter(Boolean).join("; ")
      : undefined;
  return (
    <>
      <div className="pair">
        <TextField
          label="Cron expression"
          placeholder="0 6 * * MON-FRI"
          hint="Minute, hour, day, month, weekday."
          wrong={wrong("cron")}
          {...bind("cron")}
        />
        <TextField label="Time zone" options={ZONES} wrong={wrong("timeZone")} {...bind("timeZone")} />
      </div>
      {error && !wrong("cron") && !wrong("timeZone") && <ErrorNote error={error} />}
      {cron !== "" && data && !error && (
        <div className="note" role="status">
          <strong>{data.description}</strong>
          <Upcoming times={data.upcomingLocal} />
        </div>
      )}
    </>
  );
}

function CronOptions({ bind, wrongTags }: { bind: Bind; wrongTags: string | undefined }) {
  return (
    <>
      <div className="pair">
        <TextField label="Version" placeholder="none" {...bind("version")} />
        <TextField label="Tags" placeholder="team=pay, region=eu" wrong={wrongTags} {...bind("tags")} />
      </div>
      <ChoiceField<ScheduleFields["overlap"]>
        label="Overlap"
        choices={[
          ["queue", "Queue a run until the previous one has finished"],
          ["skip", "Skip a run while the previous one is in progress"],
          ["allow", "Allow runs to overlap"],
        ]}
        {...bind("overlap")}
      />
      <div className="pair">
        <TextField label="Catch-up window" hint="How late a run can still start." {...bind("catchUp")} />
        <ChoiceField label="Unit" choices={UNIT_CHOICES} {...bind("catchUpUnit")} />
      </div>
    </>
  );
}
