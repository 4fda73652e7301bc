/** The people and pods that are locked out, with dialogs that begin and end a lock-out. */
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useMemo, useState } from "react";
import type { LockOut } from "../api/types";
import { change, path } from "../api/client";
import { lockOuts, session } from "../api/queries";
import { command } from "../logic/cli";
import { ChangeButton } from "../parts/Button";
import { type Column, DataTable } from "../parts/DataTable";
import { FormDialog } from "../parts/Dialog";
import { Loaded } from "../parts/ErrorNote";
import { TextField } from "../parts/Field";
import { Time } from "../parts/Time";

export function LockOuts() {
  const [asked, setAsked] = useState<"new" | LockOut>();
  const columns = useMemo(() => lockOutColumns(setAsked), []);
  const close = () => setAsked(undefined);
  return (
    <section>
      <div className="section-head">
        <h2>Lock-outs</h2>
        <span className="grow" />
        <ChangeButton needs={{ right: "own" }} tone="plain" onClick={() => setAsked("new")}>
          Lock out…
        </ChangeButton>
      </div>
      <Loaded query={useQuery(lockOuts)}>
        {({ items }) =>
          items.length === 0 ? (
            <p className="soft">No user or pod is locked out.</p>
          ) : (
            <DataTable
              label="Lock-outs"
              narrow={[["subject", "issuer"], "since", "actions"]}
              columns={columns}
              rows={items}
              rowKey={(it) => path(it.issuer, it.subject)}
            />
          )
        }
      </Loaded>
      {asked === "new" && <LockOutDialog onClose={close} />}
      {typeof asked === "object" && <LetInDialog lockOut={asked} onClose={close} />}
    </section>
  );
}

function lockOutColumns(letIn: (lockOut: LockOut) => void): Column<LockOut>[] {
  return [
    { id: "subject", title: "Name or subject", wide: true, value: (it) => it.subject, cell: (it) => it.subject },
    { id: "issuer", title: "Issuer", value: (it) => it.issuer, cell: (it) => it.issuer },
    { id: "since", title: "Since", value: (it) => it.since, cell: (it) => <Time at={it.since} /> },
    {
      id: "actions",
      title: <span className="unseen">Actions</span>,
      cell: (it) => (
        <ChangeButton
          needs={{ right: "own" }}
          tone="plain"
          tiny
          onClick={() => letIn(it)}
          aria-label={`Let in ${it.subject}`}
        >
          Let in
        </ChangeButton>
      ),
    },
  ];
}

/** Returns a change of the lock-outs. Once it has succeeded, the list is read again. */
function useLockOutChange(send: () => Promise<unknown>, onDone: () => void) {
  const client = useQueryClient();
  return useMutation({
    mutationFn: send,
    onSuccess: () => {
      void client.invalidateQueries({ queryKey: lockOuts.queryKey });
      onDone();
    },
  });
}

function LockOutDialog({ onClose }: { onClose: () => void }) {
  const issuerOfPeople = useQuery(session).data?.issuer;
  const [subject, setSubject] = useState("");
  const [issuer, setIssuer] = useState(issuerOfPeople ?? "");
  const wanted: LockOut = { issuer: issuer.trim(), subject: subject.trim() };
  const lockOut = useLockOutChange(() => change("POST", "/lock-outs", wanted), onClose);
  return (
    <FormDialog
      title="Lock out a user or pod"
      verb="Lock out"
      danger
      busy={lockOut.isPending}
      error={lockOut.error}
      reason={wanted.subject && wanted.issuer ? undefined : "Enter a name or subject, and its issuer."}
      command={command("auth lock-out", [wanted.subject], { issuer: wanted.issuer })}
      onSubmit={() => lockOut.mutate()}
      onClose={onClose}
    >
      <p>All its tokens, sessions and certificates are rejected. Its streams and batch jobs end immediately.</p>
      <TextField
        label="Name or subject"
        hint="Exactly as in the audit log, without the issuer in parentheses. A misspelled one has no effect."
        value={subject}
        onChange={setSubject}
        autoFocus
      />
      <TextField label="Issuer" hint="A name in auth.issuers, or “certificates”." value={issuer} onChange={setIssuer} />
    </FormDialog>
  );
}

function LetInDialog({ lockOut: { issuer, subject }, onClose }: { lockOut: LockOut; onClose: () => void }) {
  const letIn = useLockOutChange(() => change("DELETE", path("lock-outs", issuer, subject)), onClose);
  return (
    <FormDialog
      title={<span className="wrap">{`Let in ${subject}`}</span>}
      verb="Let in"
      busy={letIn.isPending}
      error={letIn.error}
      command={command("auth let-in", [subject], { issuer })}
      onSubmit={() => letIn.mutate()}
      onClose={onClose}
    >
      <p>This user or pod can sign in again. Sessions and access tokens from before the lock-out remain invalid.</p>
    </FormDialog>
  );
}
