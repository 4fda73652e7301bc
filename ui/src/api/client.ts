/**
 * Sends requests to the API of this page's server. Errors are thrown as `ApiError` with the server's message.
 * It also measures the difference between the clocks of browser and server, so that ages are shown correctly.
 */
import { noteServerTime } from "../logic/clock";
import { readAfterDeletions } from "./deletions";
import type { ErrorBody, PhrasePart } from "./types";

const BASE = "/api/v1";

export class ApiError extends Error {
  constructor(
    readonly status: number,
    readonly code: string,
    message: string,
    readonly hint?: { text: string; parts?: PhrasePart[] | undefined },
    readonly field?: string,
    /** Value of the header `retry-after`, in seconds. */
    readonly retryAfter?: number,
  ) {
    super(message);
    this.name = "ApiError";
  }

  /** Whether a retry of the same request may succeed. */
  get passing(): boolean {
    return this.status === 0 || this.status === 429 || this.status === 503;
  }
}

export type Query = Record<string, string | number | boolean | undefined>;

/** Joins the segments of a path, each percent-encoded, because instance ids may contain any character. */
export function path(...parts: (string | number)[]): string {
  return "/" + parts.map((part) => encodeURIComponent(part)).join("/");
}

export function withQuery(url: string, query: Query = {}): string {
  const given = Object.entries(query).filter(([, value]) => value !== undefined && value !== "");
  if (given.length === 0) return url;
  return `${url}?${new URLSearchParams(given.map(([key, value]) => [key, String(value)]))}`;
}

export function get<T>(url: string, query?: Query, signal?: AbortSignal): Promise<T> {
  return readAfterDeletions(url, () => request<T>(withQuery(BASE + url, query), { signal: signal ?? null }));
}

/**
 * Sends a change. The body is always JSON, because the server refuses other bodies, which pages of other sites could
 * send. The header with the cluster id proves to a server behind a proxy that this page has the same origin, because
 * pages of other origins cannot read the id.
 */
export async function change<T>(method: "POST" | "DELETE", url: string, body: unknown = {}): Promise<T> {
  const { clusterId = "" } = await get<{ clusterId?: string }>("/session");
  return request<T>(BASE + url, {
    method,
    headers: { "content-type": "application/json", "x-longhaul-cluster": clusterId },
    body: JSON.stringify(body),
  });
}

/** Loads the whole payload from the `href` that the server sent with its beginning. */
export async function text(href: string): Promise<string> {
  const response = await send(sameOrigin(href), {});
  return response.text();
}

/** Returns the path of an `href`. Throws if it points to another origin. */
export function sameOrigin(href: string): string {
  const url = new URL(href, window.location.origin);
  if (url.origin !== window.location.origin)
    throw new ApiError(0, "foreign_address", "This link points to another server and was not opened.");
  return url.pathname + url.search;
}

async function request<T>(url: string, init: RequestInit): Promise<T> {
  const response = await send(url, init);
  if (response.status === 204) return undefined as T;
  const body = (await response.json()) as T & { asOf?: string };
  if (body?.asOf) noteServerTime(body.asOf);
  return body;
}

async function send(url: string, init: RequestInit): Promise<Response> {
  let response: Response;
  try {
    response = await fetch(url, init);
  } catch (error) {
    if (error instanceof DOMException && error.name === "AbortError") throw error;
    throw new ApiError(0, "unreachable", "The server is not responding.", {
      text: "Check that it is running. This page reconnects automatically.",
    });
  }
  if (!response.ok) throw await refusal(response);
  return response;
}

async function refusal(response: Response): Promise<ApiError> {
  const wait = Number(response.headers.get("retry-after")) || undefined;
  try {
    const { error } = (await response.json()) as ErrorBody;
    const hint = error.hint === undefined ? undefined : { text: error.hint, parts: error.hintParts };
    return new ApiError(response.status, error.code, error.message, hint, error.field, wait);
  } catch {
    return new ApiError(
      response.status,
      "unknown",
      `The server returned ${response.status} ${response.statusText}`.trim() + ".",
      undefined,
      undefined,
      wait,
    );
  }
}
