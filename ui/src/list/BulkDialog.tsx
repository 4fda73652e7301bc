/**
 * The dialog for a bulk action, with the server's plan. With a filter, the user must confirm the name of the task hub.
 */
import { useMutation, useQuery } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { useState } from "react";
import { change, path } from "../api/client";
import type { Batch, BatchAction, BatchPlan, BatchRequest } from "../api/types";
import { ForceCancel } from "../instance/CancelDialog";
import { command, inZone } from "../logic/cli";
import { count, plural } from "../logic/numbers";
import { fieldsOf, flagsOf, restarts, type RewindOptions } from "../logic/rewinds";
import { FormDialog } from "../parts/Dialog";
import { ErrorNote, Loading } from "../parts/ErrorNote";
import { Check, TextField } from "../parts/Field";
import { StatusSign } from "../parts/Status";
import { useSettled } from "../parts/useSettled";
import { BULK_ACTIONS } from "./bulkActions";
import { BulkRewind } from "./BulkRewind";
import { troubleOf } from "./columns";
import { ForceRetry } from "./ForceRetry";
import { TermWarnings } from "./Terms";

export type Which = { instanceIds: string[] } | { q: string; root: boolean; asOf: string; zone?: string };

const TAKES_ENDED: BatchAction[] = ["rewind", "restart", "purge"];

export function BulkDialog({
  hub,
  action,
  which,
  onClose,
}: {
  hub: string;
  action: BatchAction;
  which: Which;
  onClose: () => void;
}) {
  const about = BULK_ACTIONS[action];
  const [reason, setReason] = useState("");
  const [recursive, setRecursive] = useState(true);
  const [force, setForce] = useState(false);
  const [replaces, setReplaces] = useState(false);
  const [typed, setTyped] = useState<RewindOptions>({});
  const rewind = { ...typed, from: typed.from?.trim() ?? "" };
  // Each plan reads many histories, so none is requested while the user types.
  const isTyping = useSettled(rewind.from) !== rewind.from;
  const [confirm, setConfirm] = useState("");
  const byFilter = "q" in which;
  const navigate = useNavigate();

  const request: BatchRequest = {
    action,
    ...which,
    ...(reason && { reason }),
    ...(force && { force }),
    ...(about.children && { recursive }),
    ...(action === "restart" && { newInstanceIds: !replaces }),
    ...fieldsOf(rewind),
  };
  const url = `${path("hubs", hub)}/batches`;
  const plan = useQuery({
    queryKey: [hub, "batch-plan", action, which, replaces, action === "cancel" && force, fieldsOf(rewind)],
    queryFn: () => change<BatchPlan>("POST", url, { ...request, dryRun: true }),
    enabled: !isTyping,
    staleTime: Infinity,
    gcTime: 0,
    refetchOnWindowFocus: false,
  });
  const begin = useMutation({
    mutationFn: () =>
      change<Batch>("POST", url, {
        ...request,
        ...(byFilter && { confirm, asOf: plan.data?.asOf ?? which.asOf }),
        ...(byFilter && plan.data?.complete && plan.data.asOf && { atMost: plan.data.eligible }),
      }),
    // The matches may have become more.
    onError: () => void plan.refetch(),
    onSuccess: ({ id }) => void navigate({ to: "/hubs/$hub/batches/$id", params: { hub, id } }),
  });

  const [mayRestart, setMayRestart] = useState(false);
  const needsConfirmation = restarts(plan.data?.rewinds?.warnings.map(({ warning }) => warning));
  const missing =
    plan.data === undefined
      ? "The server is still counting the orchestrations."
      : plan.data.eligible === 0 && plan.data.complete
        ? "None of them allows this action."
        : needsConfirmation && !mayRestart
          ? "Confirm that the sub-orchestrations start over."
          : byFilter && confirm !== hub
            ? "Type the name of the task hub first."
            : undefined;
  return (
    <FormDialog
      title={`${about.title} ${byFilter ? "all matches" : plural(which.instanceIds.length, "orchestration")}`}
      verb={about.verb ?? about.title}
      {...(about.dismiss && { dismiss: about.dismiss })}
      {...((about.danger || replaces) && { danger: true })}
      busy={begin.isPending}
      error={begin.error}
      reason={missing}
      command={inZone(
        byFilter ? which.zone : undefined,
        command("batch create", [], {
          hub,
          op: action,
          ...(byFilter
            ? {
                query: which.q.trim(),
                all: which.q.trim() === "",
                root: which.root,
              }
            : { ids: which.instanceIds }),
          force,
          reason,
          recursive: about.children !== undefined && recursive,
          "same-id": replaces,
          ...flagsOf(rewind),
          yes: true,
        }),
      )}
      onSubmit={() => begin.mutate()}
      onClose={onClose}
    >
      <p className="soft">{about.means}</p>
      {action === "rewind" && <BulkRewind hub={hub} options={typed} onChange={setTyped} rewinds={plan.data?.rewinds} />}
      {needsConfirmation && (
        <Check label="Start these sub-orchestrations over" value={mayRestart} onChange={setMayRestart} />
      )}
      {plan.error ? <ErrorNote error={plan.error} /> : plan.data ? <Plan plan={plan.data} /> : <Loading />}
      {action === "retry" && <ForceRetry sample={plan.data?.sample ?? []} value={force} onChange={setForce} />}
      {action === "cancel" && <ForceCancel value={force} onChange={setForce} />}
      {action !== "restart" && action !== "purge" && (
        <TextField
          label="Reason"
          value={reason}
          onChange={setReason}
          hint="Stored in the history of each orchestration."
        />
      )}
      {action === "restart" && (
        <Check label="Replace the old instances, and delete their histories" value={replaces} onChange={setReplaces} />
      )}
      {about.children && <Check label={about.children} value={recursive} onChange={setRecursive} />}
      {byFilter && (
        <TextField
          label={`Type “${hub}” to confirm`}
          value={confirm}
          onChange={setConfirm}
          hint={`Orchestrations that ${TAKES_ENDED.includes(action) ? "end" : "are created"} after the list was shown are not affected.`}
        />
      )}
    </FormDialog>
  );
}

function Plan({ plan }: { plan: BatchPlan }) {
  const rest = plan.matches - plan.sample.length;
  return (
    <div className="stack">
      <p>
        <strong>
          {plan.complete ? "" : "At least "}
          {count(plan.eligible)}
        </strong>{" "}
        of {count(plan.matches)} will be changed.
        {!plan.complete && " Only these were counted, but the job applies to all matches."}
        {plan.matches > plan.eligible && " The others are skipped, because their status does not allow it."}
      </p>
      <TermWarnings terms={plan.terms} />
      <ul className="sample">
        {plan.sample.map((row) => (
          <li key={row.instanceId} className="line">
            <StatusSign status={row.status} />
            <span className="mono sample-id">{row.instanceId}</span>
            <span className="faint clip">{troubleOf(row) ?? row.cause ?? row.name}</span>
          </li>
        ))}
        {rest > 0 && <li className="faint">and {count(rest)} more</li>}
      </ul>
    </div>
  );
}
