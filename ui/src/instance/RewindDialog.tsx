/** The dialog for a rewind: where it starts, and exactly what will run again. */
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useSearch } from "@tanstack/react-router";
import { useState } from "react";
import { change, path } from "../api/client";
import { rewindPlan, steps } from "../api/queries";
import type { Orchestration } from "../api/types";
import { command } from "../logic/cli";
import { fieldsOf, flagsOf, keyOf, restarts, type Start, startOf, startsOf } from "../logic/rewinds";
import { Advice } from "../parts/Advice";
import { FormDialog } from "../parts/Dialog";
import { ErrorNote, Loading } from "../parts/ErrorNote";
import { Check, ChoiceField, TextField } from "../parts/Field";
import { RewindChoices } from "./RewindChoices";
import { RewindPreview } from "./RewindPreview";

export function RewindDialog({
  hub,
  instance,
  onClose,
}: {
  hub: string;
  instance: Orchestration;
  onClose: () => void;
}) {
  const id = instance.instanceId;
  const linked = useSearch({ from: "/hubs/$hub/orchestrations/$id" });
  const [picked, setPicked] = useState<Start | undefined>(() =>
    linked.from === undefined ? undefined : { from: linked.from, call: linked.call },
  );
  const [dropEvents, setDropEvents] = useState(false);
  const [reason, setReason] = useState("");
  const hasFailed = instance.status === "Failed";
  // The cleanup of a canceled instance has undone steps, so it cannot continue where it ended.
  const needsStep = instance.cancellation !== undefined || (!hasFailed && instance.status !== "Terminated");

  const plain = useQuery({ ...rewindPlan(hub, id), enabled: hasFailed });
  const choices = plain.data?.choices?.filter((choice) => choice.instanceId === id) ?? [];
  // Only the user can tell that nothing was undone.
  const onlyFailed = choices.find((choice) => choice.onlyFailed);
  const only = choices.length === 1 && !onlyFailed ? startOf(choices[0]!) : undefined;
  const obvious = choices.length === 0 && !needsStep ? {} : only;
  const start = picked ?? obvious;
  const options = { ...start, dropEvents, reopen: !hasFailed || choices.some((choice) => choice.reopen) };
  const plan = useQuery({ ...rewindPlan(hub, id, options), enabled: start !== undefined });
  const history = useQuery(steps(hub, id)).data?.items ?? [];
  const starts = startsOf(history, start);
  if (!needsStep) {
    starts.unshift([
      onlyFailed ? startOf(onlyFailed) : {},
      hasFailed ? "Only what failed" : "From where it was terminated",
    ]);
  }
  // A confirmation holds only for the options for which it was given.
  const [confirmed, setConfirmed] = useState<string>();
  const asked = JSON.stringify(fieldsOf(options));
  const needsConfirmation = restarts(plan.data?.warnings) && !plan.data?.rejection;

  const client = useQueryClient();
  const act = useMutation({
    mutationFn: () =>
      change("POST", `${path("hubs", hub, "orchestrations", id)}/rewind`, {
        ...fieldsOf(options),
        ...(reason && { reason }),
        // A call number means something else in another execution.
        ...((options.reopen || options.call) && { executionId: plan.data?.executionId }),
      }),
    onSuccess: () => {
      onClose();
      void client.invalidateQueries({ queryKey: [hub] });
    },
  });
  const obstacle = (): string | undefined => {
    if (start === undefined) return "Choose where to start.";
    if (plan.isPending || plain.isLoading) return "The server is still checking what runs again.";
    if (plan.error) return "This orchestration cannot be rewound.";
    if (plan.data.rejection) return "This rewind would give a wrong result.";
    return needsConfirmation && confirmed !== asked ? "Confirm that the sub-orchestrations start over." : undefined;
  };
  // The choices replace the advice, unless that also concerns other orchestrations.
  const advice = choices.length > 0 && choices.length === plain.data?.choices?.length ? undefined : plain.data?.advice;
  return (
    <FormDialog
      title="Rewind"
      verb="Rewind"
      busy={act.isPending}
      error={act.error}
      reason={obstacle()}
      command={command("instance rewind", [id], { hub, ...flagsOf(options), reason })}
      onSubmit={() => act.mutate()}
      onClose={onClose}
    >
      <p className="soft">
        {choices.length > 1 || onlyFailed
          ? "The code continued after a step failed. Longhaul cannot tell whether the later steps undid earlier ones."
          : "Steps keep their results, unless they are listed below. Nothing that has already happened is undone."}
      </p>
      {advice !== undefined && (
        <div className="note">
          <span>
            <Advice text={advice} parts={plain.data?.adviceParts} hub={hub} />
          </span>
        </div>
      )}
      <RewindChoices
        choices={choices}
        isChosen={(choice) => start !== undefined && keyOf(choice) === keyOf(start)}
        onChoose={(choice) => setPicked(startOf(choice))}
      />
      {(starts.length > 1 || needsStep) && (
        <ChoiceField
          label="Run again"
          value={start ? keyOf(start) : ""}
          choices={[
            ...(start ? [] : [["", "Choose a step"] as const]),
            ...starts.map(([one, title]) => [keyOf(one), title] as const),
          ]}
          onChange={(key) => setPicked(starts.find(([one]) => keyOf(one) === key)?.[0])}
        />
      )}
      {(dropEvents || plan.data?.lateEvents || (start?.from && history.some((step) => step.kind === "event"))) && (
        <Check
          label={start?.from ? "Remove the events that arrived after this step" : "Drop the late events"}
          value={dropEvents}
          onChange={setDropEvents}
        />
      )}
      {start &&
        (plan.data ? (
          <RewindPreview hub={hub} plan={plan.data} />
        ) : plan.error ? (
          <ErrorNote error={plan.error} />
        ) : (
          <Loading />
        ))}
      {start && needsConfirmation && (
        <Check
          label="Start these sub-orchestrations over"
          value={confirmed === asked}
          onChange={(isSure) => setConfirmed(isSure ? asked : undefined)}
        />
      )}
      <TextField label="Reason" value={reason} onChange={setReason} hint="Stored in the history." autoFocus />
    </FormDialog>
  );
}
