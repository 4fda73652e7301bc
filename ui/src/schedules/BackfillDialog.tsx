/** The dialog that runs past due times of a cron schedule. */
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";
import { ApiError, change, path } from "../api/client";
import type { Backfilled, Schedule } from "../api/types";
import { command } from "../logic/cli";
import { usePreference } from "../logic/preferences";
import { addressOf, fieldOf, timeOf } from "../logic/schedules";
import { FormDialog } from "../parts/Dialog";
import { TimeField } from "../parts/TimeField";

export function BackfillDialog({ hub, schedule, onClose }: { hub: string; schedule: Schedule; onClose: () => void }) {
  const style = usePreference("time");
  const missed = schedule.cron?.gaps.find(({ kind }) => kind === "runsMissed");
  const [from, setFrom] = useState(fieldOf(missed?.first, style));
  const [to, setTo] = useState(fieldOf(missed?.last, style));
  const range = { from: timeOf(from, style), to: timeOf(to, style) };
  const address = addressOf(schedule);
  const line = command("schedule backfill", [address], { ...range, hub });
  const client = useQueryClient();
  const act = useMutation({
    mutationFn: async ({ allowRepeats }: { allowRepeats: boolean; line: string }) => {
      const url = path("hubs", hub, "schedules", address, "backfill");
      const { instanceIds } = await change<Backfilled>("POST", url, { ...range, allowRepeats });
      await client.invalidateQueries({ queryKey: [hub, "schedules"] });
      if (instanceIds.length === 0) throw new Error("Every due time in this range already has a run.");
    },
    onSuccess: onClose,
  });
  // The confirmation holds only for the range that was rejected.
  const mayRepeat = act.error instanceof ApiError && act.error.field === "allowRepeats" && act.variables?.line === line;
  return (
    <FormDialog
      title={<span className="wrap">Backfill {schedule.id}</span>}
      verb={mayRepeat ? "Backfill anyway" : "Backfill"}
      danger={mayRepeat}
      reason={range.from === undefined ? "Enter a due time, or the start of a range." : undefined}
      busy={act.isPending}
      error={act.error}
      command={line}
      onSubmit={() => act.mutate({ allowRepeats: mayRepeat, line })}
      onClose={onClose}
    >
      <p className="soft">
        Each past due time in this range gets a run with the schedule’s current settings, unless its instance exists.
      </p>
      <div className="pair">
        <TimeField label="From" value={from} onChange={setFrom} />
        <TimeField label="To" value={to} onChange={setTo} />
      </div>
    </FormDialog>
  );
}
