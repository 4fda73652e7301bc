/** Shows an error with the server's message and hint. */
import type { UseQueryResult } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { ApiError } from "../api/client";
import { Prose } from "./Prose";

export function ErrorNote({ error }: { error: Error }) {
  const hint = error instanceof ApiError ? error.hint : undefined;
  return (
    <div className="note critical wrap" role="alert">
      <strong>
        <Prose text={error.message} />
      </strong>
      {hint && (
        <span className="soft">
          <Prose {...hint} />
        </span>
      )}
    </div>
  );
}

/** Returns the error of a query from its second failed attempt on, because all retries take half a minute. */
export function trouble({ error, failureCount, failureReason }: UseQueryResult): Error | null {
  return error ?? (failureCount > 1 ? failureReason : null);
}

/** Renders the data of a query. If a refresh fails, it keeps the old data and shows the error above. */
export function Loaded<T>({ query, children }: { query: UseQueryResult<T>; children: (data: T) => ReactNode }) {
  const { data, isPending } = query;
  const error = trouble(query);
  if (data === undefined) return error ? <ErrorNote error={error} /> : isPending ? <Loading /> : null;
  return (
    <>
      {error && <ErrorNote error={error} />}
      {children(data)}
    </>
  );
}

/** A loading text that appears after a short delay, because most responses are faster and it would only flicker. */
export function Loading() {
  return (
    <p className="loading faint" role="status">
      Loading…
    </p>
  );
}
