/** Chooses the reason that explains why an instance waits, and gives it a short heading. Pure functions. */
import type { ChainLink, MismatchKind, Reason } from "../api/types";

const MISMATCHES: Record<MismatchKind, string> = {
  nondeterminism: "the code does not match its history",
  "failed-replay": "the code fails while replaying its history",
  "not-registered": "it is not registered",
};

/**
 * Returns the reason to act on: that of the last link of the chain, or else the instance's `first`. A cancellation is
 * always first, so whether it is the cause depends on which reason needs attention.
 */
export function causeOf(first: Reason, others: Reason[], last: ChainLink | undefined): Reason {
  if (first.kind !== "canceled") return last?.reason ?? first;
  const stuck = [last?.reason, others[0], first].find((reason) => reason?.severity === "attention");
  return stuck ?? last?.reason ?? first;
}

/** Returns the heading of a reason as the words before and after the name that it refers to. */
export function headingOf({
  kind,
  name,
  attempt,
  until,
  work,
  mismatch,
  severity,
}: Reason): [before: string, name?: string, after?: string] {
  const named = (before: string, after = "", without = before.trim()): ReturnType<typeof headingOf> =>
    name === undefined ? [without] : [before, name, after];
  switch (kind) {
    case "no-worker":
      return ["No worker is connected"];
    case "not-taken":
      return named("No worker accepts ", "", "No worker accepts it");
    case "workers-busy":
      return ["All workers are busy"];
    case "at-worker":
      return named("Running ");
    case "queued":
      return named("", " is queued", "Queued");
    case "retrying":
      return named("A worker abandoned ", "", "A worker abandoned it");
    case "parked":
      return named("", " is parked", "Parked");
    case "held":
      return named("", mismatch ? ` is held, because ${MISMATCHES[mismatch]}` : " is held", "Held");
    case "limited":
      return ["Held back by a limit"];
    case "paused":
      return ["Held back by a pause"];
    case "sealed":
      return ["The cluster is sealed"];
    case "failing":
      if (work === "entity") return ["Operations have failed, or are about to"];
      // After one failure, the timer may as well be a sleep of the code.
      if (until && attempt === 2) return named("Waiting for a timer after a failure of ");
      return named(until ? "Waiting to retry " : "Retrying ", attempt ? `, attempt ${attempt}` : "");
    case "scheduled-start":
      return ["Scheduled for later"];
    case "timer":
      return ["Waiting for a timer"];
    case "clock":
      return ["Time is not being skipped"];
    case "external-event":
      return ["Waiting for an event"];
    case "child":
      return ["Waiting for a sub-orchestration"];
    case "entity-call":
      return ["Waiting for an entity"];
    case "entity-lock":
    case "lock-held":
      return ["Waiting for a lock"];
    case "suspended":
      return ["Suspended"];
    case "canceled":
      return severity === "attention"
        ? named("The cancellation of ", " needs attention", "The cancellation needs attention")
        : named("Canceling ");
    case "no-leader":
      return ["Its partition has no leader"];
    case "ended":
      return ["Finished"];
    case "not-found":
    case "nothing-pending":
      return ["Nothing is pending"];
  }
}

/** Splits `Type: message`. */
export function splitError(error: string): [type: string | undefined, message: string] {
  const found = /^([\w.$`+]+): (.*)$/s.exec(error);
  return found ? [found[1], found[2]!] : [undefined, error];
}
