/**
 * Shows the sign-in page when the server refuses all requests of the caller. If a session ends while a page is open, the
 * page stays behind it with its state, and continues after the sign-in.
 */
import { focusManager, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ReactNode, useEffect, useState } from "react";
import { Dialog, Heading, Modal, ModalOverlay } from "react-aria-components";
import type { Session } from "../api/types";
import { session } from "../api/queries";
import { isLockedOut, whyLockedOut } from "../logic/rights";
import { Button } from "../parts/Button";
import { ErrorNote } from "../parts/ErrorNote";
import { Prose } from "../parts/Prose";
import { Mark } from "./Mark";
import { SignInForm, useSignOut } from "./SignIn";

export function Entrance({ children }: { children: ReactNode }) {
  const client = useQueryClient();
  const { data: caller, failureCount } = useQuery(session);
  const isLocked = caller !== undefined && isLockedOut(caller);
  const [hasEntered, setEntered] = useState(false);
  if (!hasEntered && (caller ? !isLocked : failureCount > 0)) setEntered(true);
  const isOther = useIsOther(caller?.subject);

  useEffect(() => {
    if (!isLocked) return;
    // Queries poll only while the window has the focus, so this pauses all of them.
    focusManager.setFocused(false);
    return () => {
      focusManager.setFocused(undefined);
      void client.invalidateQueries();
    };
  }, [client, isLocked]);

  if (isOther) return null;
  return (
    <>
      {hasEntered && children}
      {isLocked && <SignInPage caller={caller} />}
    </>
  );
}

/** Returns whether another user has signed in. The page is then loaded again, because it has data of the first one. */
function useIsOther(subject: string | undefined): boolean {
  const [owner, setOwner] = useState<string>();
  if (owner === undefined && subject !== undefined) setOwner(subject);
  const isOther = owner !== undefined && subject !== undefined && subject !== owner;
  useEffect(() => {
    if (isOther) window.location.reload();
  }, [isOther]);
  return isOther;
}

function SignInPage({ caller }: { caller: Session }) {
  const client = useQueryClient();
  const signOut = useSignOut();
  const why = whyLockedOut(caller);
  const mayDoWithout = caller.subject === undefined && caller.clusterRights.length + caller.hubRights.length > 0;
  useEffect(() => {
    // The user may have signed in with another tab.
    const look = () => void (document.hidden || client.refetchQueries({ queryKey: session.queryKey }));
    document.addEventListener("visibilitychange", look);
    return () => document.removeEventListener("visibilitychange", look);
  }, [client]);
  return (
    <ModalOverlay className="veil entrance" isOpen isKeyboardDismissDisabled>
      <Modal className="modal">
        <Dialog>
          <span className="brand">
            <Mark />
            Longhaul
          </span>
          <Heading slot="title" level={1}>
            Sign in
          </Heading>
          {why && (
            <p className="note warning wrap" role="status">
              <Prose text={why} />
            </p>
          )}
          <SignInForm issuer={caller.issuer} />
          {signOut.error && <ErrorNote error={signOut.error} />}
          {mayDoWithout && (
            <Button tone="plain" onClick={() => signOut.mutate()}>
              Continue without signing in
            </Button>
          )}
        </Dialog>
      </Modal>
    </ModalOverlay>
  );
}
