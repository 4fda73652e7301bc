/** Starts a session. */
import type { QueryClient } from "@tanstack/react-query";
import { change } from "./client";
import { session } from "./queries";

/** Signs in with a key or a token, and reloads all data with its permissions. */
export async function signInWith(key: string, client: QueryClient): Promise<void> {
  await change<void>("POST", "/session", { key });
  // An answer that was on its way before the sign-in would not name the user.
  await client.cancelQueries({ queryKey: session.queryKey });
  const caller = await client.fetchQuery({ ...session, staleTime: 0 });
  if (caller.subject === undefined)
    throw new Error(caller.problem ?? "The key is correct, but your browser has not kept the session cookie.");
  void client.invalidateQueries();
}
