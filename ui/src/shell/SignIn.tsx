/** Sign-in with a key, or with the issuer that the server names. */
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { type FormEvent, useState } from "react";
import { change, withQuery } from "../api/client";
import { signInWith } from "../api/signIn";
import { Button } from "../parts/Button";
import { ErrorNote } from "../parts/ErrorNote";
import { TextField } from "../parts/Field";

export function SignInForm({ issuer, onDone }: { issuer: string | undefined; onDone?: () => void }) {
  const [key, setKey] = useState("");
  const client = useQueryClient();
  const signIn = useMutation({
    mutationFn: () => signInWith(key.trim(), client),
    onSuccess: () => onDone?.(),
  });
  const submit = (event: FormEvent) => {
    event.preventDefault();
    if (key.trim() !== "" && !signIn.isPending) signIn.mutate();
  };
  const back = window.location.pathname + window.location.search;
  return (
    <form className="stack" onSubmit={submit}>
      <TextField label="Key" value={key} onChange={setKey} hint="It begins with lh_." secret autoFocus />
      {signIn.error && <ErrorNote error={signIn.error} />}
      <div className="line">
        <Button
          type="submit"
          tone="primary"
          reason={signIn.isPending ? "The key is being checked." : key.trim() === "" ? "Enter an API key." : undefined}
        >
          Sign in
        </Button>
        {issuer && (
          <a className="button" href={withQuery("/sign-in", { back })}>
            Sign in with {issuer}
          </a>
        )}
      </div>
    </form>
  );
}

/** The other tabs of this browser, which share the session. */
const tabs = new BroadcastChannel("longhaul-sign-out");
tabs.onmessage = () => window.location.reload();

/** Ends the session. All tabs load their page again, so that they keep nothing that only this user may see. */
export function useSignOut() {
  return useMutation({
    mutationFn: () => change<void>("DELETE", "/session"),
    onSuccess: () => {
      tabs.postMessage("");
      window.location.reload();
    },
  });
}
