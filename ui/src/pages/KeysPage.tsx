/** The page for the keys with which programs and people sign in, and for lock-outs. */
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useMemo, useState } from "react";
import type { Key, NewKey } from "../api/types";
import { change } from "../api/client";
import { keys, session } from "../api/queries";
import { KeyForm } from "../keys/KeyForm";
import { LockOuts } from "../keys/LockOuts";
import { pathOfKey } from "../keys/paths";
import { RotateDialog } from "../keys/RotateDialog";
import { command } from "../logic/cli";
import { replaced } from "../logic/rights";
import { ChangeButton } from "../parts/Button";
import { Copy } from "../parts/Copy";
import { type Column, DataTable } from "../parts/DataTable";
import { Dialog, FormDialog } from "../parts/Dialog";
import { Loaded } from "../parts/ErrorNote";
import { Time } from "../parts/Time";

type Verb = "enable" | "rotate" | "revoke";
type Asked = "new" | "end" | { verb: Verb; key: Key };

export function KeysPage() {
  const query = useQuery(keys);
  const isAnonymous = useQuery(session).data?.subject === undefined;
  const [asked, setAsked] = useState<Asked>();
  const [created, setCreated] = useState<NewKey>();
  const old = useMemo(() => replaced(query.data?.items ?? []), [query.data]);
  const columns = useMemo(() => keyColumns(old, (verb, key) => setAsked({ verb, key })), [old]);
  const close = () => setAsked(undefined);
  const show = (key: NewKey) => {
    close();
    setCreated(key);
  };
  return (
    <>
      <header>
        <h1>API keys</h1>
        <span className="grow" />
        <ChangeButton needs={{ right: "own" }} tone="plain" onClick={() => setAsked("end")}>
          End all sessions…
        </ChangeButton>
        <ChangeButton needs={{ right: "own" }} tone="primary" onClick={() => setAsked("new")}>
          New API key…
        </ChangeButton>
      </header>
      <Loaded query={query}>
        {({ items }) => (
          <section className="stack">
            {isAnonymous && (
              <p className="note warning">
                <span>
                  This server lets everyone do everything, with or without an API key. The setting{" "}
                  <code>auth.anonymous</code> changes that.
                </span>
              </p>
            )}
            {items.length === 0 ? (
              <p className="soft">There are no API keys yet. Applications and users authenticate with them.</p>
            ) : (
              <DataTable
                label="API keys"
                narrow={[["name", "role"], "hubs", "expires", "actions"]}
                columns={columns}
                rows={items}
                rowKey={(key) => key.id}
              />
            )}
          </section>
        )}
      </Loaded>
      {query.data && <LockOuts />}
      {asked === "new" && <KeyForm onCreated={show} onClose={close} />}
      {asked === "end" && <EndDialog onClose={close} />}
      {typeof asked === "object" && asked.verb === "rotate" && (
        <RotateDialog old={asked.key} onCreated={show} onClose={close} />
      )}
      {typeof asked === "object" && asked.verb === "revoke" && <RevokeDialog of={asked.key} onClose={close} />}
      {typeof asked === "object" && asked.verb === "enable" && <EnableDialog of={asked.key} onClose={close} />}
      {created && <SecretDialog created={created} onClose={() => setCreated(undefined)} />}
    </>
  );
}

function keyColumns(old: Set<string>, ask: (verb: Verb, key: Key) => void): Column<Key>[] {
  return [
    {
      id: "name",
      title: "Name",
      wide: true,
      value: (key) => key.name,
      cell: (key) => (
        <>
          <strong>{key.name}</strong> <span className="faint mono">lh_{key.id}…</span>{" "}
          {key.disabled && <span className="tag">disabled</span>}
        </>
      ),
    },
    { id: "role", title: "Role", value: (key) => key.role, cell: (key) => <span className="tag">{key.role}</span> },
    {
      id: "hubs",
      title: "Task hubs",
      wide: true,
      value: (key) => key.hubs.join(", "),
      cell: ({ hubs }) =>
        hubs.length === 0 || hubs.includes("*") ? <span className="soft">all</span> : hubs.join(", "),
    },
    { id: "created", title: "Created", value: (key) => key.createdAt, cell: (key) => <Time at={key.createdAt} /> },
    {
      id: "expires",
      title: "Expires",
      value: (key) => key.expiresAt,
      cell: (key) => (key.expiresAt ? <Time at={key.expiresAt} /> : <span className="soft">never</span>),
    },
    {
      id: "actions",
      title: <span className="unseen">Actions</span>,
      cell: (key) => {
        if (old.has(key.id)) return <span className="faint">replaced</span>;
        const reason = key.ofFile ? "This key comes from auth.keys_file, and can only be changed there." : undefined;
        const button = (verb: Verb, title: string) => (
          <ChangeButton
            needs={{ right: "own" }}
            tone="plain"
            tiny
            reason={reason}
            onClick={() => ask(verb, key)}
            aria-label={`${title} ${key.name}`}
          >
            {title}
          </ChangeButton>
        );
        return (
          <>
            {key.disabled ? button("enable", "Enable") : button("rotate", "Rotate")}
            {button("revoke", "Revoke")}
          </>
        );
      },
    },
  ];
}

/** Shows the secret of a new key. The server does not store it, so a click beside the dialog must not close it. */
function SecretDialog({ created, onClose }: { created: NewKey; onClose: () => void }) {
  return (
    <Dialog title={<span className="wrap">{`The key ${created.key.name}`}</span>} sticky onClose={onClose}>
      <p>Copy it now. It is not shown again, because the server stores only its hash.</p>
      <div className="command">
        <code>{created.secret}</code>
        <Copy text={created.secret} what="key" />
      </div>
      <div className="foot">
        <button type="button" className="button primary" onClick={onClose}>
          Done
        </button>
      </div>
    </Dialog>
  );
}

/** Returns a change of the keys. Once it has succeeded, the list is read again. */
function useKeyChange(send: () => Promise<void>, onDone: () => void) {
  const client = useQueryClient();
  return useMutation({
    mutationFn: send,
    onSuccess: () => {
      void client.invalidateQueries({ queryKey: keys.queryKey });
      onDone();
    },
  });
}

function EnableDialog({ of, onClose }: { of: Key; onClose: () => void }) {
  const enable = useKeyChange(() => change("POST", `${pathOfKey(of)}/enable`), onClose);
  return (
    <FormDialog
      title={<span className="wrap">{`Enable ${of.name}`}</span>}
      verb="Enable"
      busy={enable.isPending}
      error={enable.error}
      command={command("key enable", [of.name])}
      onSubmit={() => enable.mutate()}
      onClose={onClose}
    >
      <p>A restore disabled this API key. Enable it only if it was not revoked after the backup was taken.</p>
    </FormDialog>
  );
}

function RevokeDialog({ of, onClose }: { of: Key; onClose: () => void }) {
  const { name } = of;
  const revoke = useKeyChange(() => change("DELETE", pathOfKey(of)), onClose);
  return (
    <FormDialog
      title={<span className="wrap">{`Revoke ${name}`}</span>}
      verb="Revoke"
      danger
      busy={revoke.isPending}
      error={revoke.error}
      command={command("key revoke", [name])}
      onSubmit={() => revoke.mutate()}
      onClose={onClose}
    >
      <p>All applications that use this API key are disconnected immediately. This cannot be undone.</p>
    </FormDialog>
  );
}

function EndDialog({ onClose }: { onClose: () => void }) {
  const client = useQueryClient();
  const end = useMutation({
    mutationFn: () => change<void>("DELETE", "/sessions"),
    onSuccess: () => {
      onClose();
      void client.invalidateQueries({ queryKey: session.queryKey });
    },
  });
  return (
    <FormDialog
      title="End all sessions"
      verb="End all"
      danger
      busy={end.isPending}
      error={end.error}
      onSubmit={() => end.mutate()}
      onClose={onClose}
    >
      <p>All dashboard users, including you, must sign in again. API keys stay valid.</p>
    </FormDialog>
  );
}
