/** The buttons of a schedule, and the dialogs behind them. */
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { change, path } from "../api/client";
import type { InstanceRef, Schedule } from "../api/types";
import { command } from "../logic/cli";
import { addressOf } from "../logic/schedules";
import { ChangeButton } from "../parts/Button";
import { FormDialog } from "../parts/Dialog";
import { BackfillDialog } from "./BackfillDialog";
import { changeSchedule } from "./change";
import { ScheduleForm } from "./ScheduleForm";

type Verb = "run" | "pause" | "resume" | "delete";
const MEANS: Record<Verb, [title: string, means: string]> = {
  pause: [
    "Pause",
    "The schedule starts nothing until you resume it. Orchestrations that it has already started continue.",
  ],
  run: ["Run now", "Its orchestration starts now, with the same input. The due times do not change."],
  resume: ["Resume", "The schedule starts its orchestration again at the next scheduled time."],
  delete: ["Delete", "The schedule is deleted permanently. Orchestrations that it has already started continue."],
};

export interface Asked {
  schedule: Schedule;
  verb: Verb | "edit" | "backfill";
}

export function ScheduleButtons({
  hub,
  schedule,
  ask,
  tiny = false,
}: {
  hub: string;
  schedule: Schedule;
  ask: (asked: Asked) => void;
  tiny?: boolean;
}) {
  // Running and editing need the settings, which the server cannot read if they are stored externally.
  const backfill = schedule.cron && !tiny ? (["backfill"] as const) : [];
  const verbs = schedule.external
    ? (["pause", "resume", "delete"] as const)
    : (["run", ...backfill, "edit", schedule.actions.resume.allowed ? "resume" : "pause", "delete"] as const);
  return verbs.map((verb) => (
    <ChangeButton
      key={verb}
      needs={{ right: verb === "run" || verb === "backfill" ? "start" : "manage", hub }}
      tiny={tiny}
      tone={tiny ? "plain" : undefined}
      reason={
        verb === "run" || verb === "backfill" || verb === "edit" || schedule.actions[verb].allowed
          ? undefined
          : schedule.actions[verb].reason
      }
      onClick={() => ask({ schedule, verb })}
    >
      {verb === "edit" ? "Edit" : verb === "backfill" ? "Backfill" : MEANS[verb][0]}
      {!tiny && "…"}
    </ChangeButton>
  ));
}

export function ScheduleDialog({ verb, ...rest }: Asked & { hub: string; onClose: () => void }) {
  if (verb === "backfill") return <BackfillDialog {...rest} />;
  return verb === "edit" ? <ScheduleForm {...rest} /> : <Confirmation verb={verb} {...rest} />;
}

function Confirmation({
  hub,
  schedule,
  verb,
  onClose,
}: {
  hub: string;
  schedule: Schedule;
  verb: Verb;
  onClose: () => void;
}) {
  const [title, means] = MEANS[verb];
  const address = addressOf(schedule);
  const client = useQueryClient();
  const navigate = useNavigate();
  const act = useMutation({
    mutationFn: (): Promise<InstanceRef> =>
      verb === "run"
        ? change("POST", path("hubs", hub, "schedules", address, verb))
        : changeSchedule(hub, [address, verb]),
    onSuccess: async ({ instanceId: id }) => {
      if (verb === "run") await navigate({ to: "/hubs/$hub/orchestrations/$id", params: { hub, id } });
      if (verb === "delete") await navigate({ to: "/hubs/$hub/schedules", params: { hub } });
      void client.invalidateQueries({ queryKey: [hub, "schedules"] });
      onClose();
    },
  });
  return (
    <FormDialog
      title={<span className="wrap">{verb === "run" ? `Run ${schedule.id} now` : `${title} ${schedule.id}`}</span>}
      verb={title}
      danger={verb === "delete"}
      busy={act.isPending}
      error={act.error}
      command={command(`schedule ${verb}`, [address], { hub })}
      onSubmit={() => act.mutate()}
      onClose={onClose}
    >
      <p className="soft">
        {means}{" "}
        {verb !== "run" && !schedule.cron && "The change stays queued until a worker with scheduled tasks applies it."}
      </p>
    </FormDialog>
  );
}
