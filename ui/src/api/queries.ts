/**
 * Queries of the pages: one function for each resource, with its cache key.
 * Keys begin with the task hub, so that a change in a hub can invalidate all its data.
 */
import {
  infiniteQueryOptions,
  keepPreviousData,
  MutationCache,
  QueryCache,
  QueryClient,
  queryOptions,
} from "@tanstack/react-query";
import { fieldsOf, type RewindOptions } from "../logic/rewinds";
import { rememberCauses } from "../logic/causes";
import { ApiError, change, get, path } from "./client";
import type * as api from "./types";

/** Asks who is signed in as soon as a request is refused, because the session may have ended. */
const onError = (error: Error): void => {
  if (isRefused(error)) void queryClient.refetchQueries({ queryKey: session.queryKey }, { cancelRefetch: false });
};

export const queryClient: QueryClient = new QueryClient({
  queryCache: new QueryCache({ onError }),
  mutationCache: new MutationCache({ onError }),
  defaultOptions: {
    queries: {
      staleTime: 1_000,
      refetchOnWindowFocus: true,
      retry: (failures, error) => error instanceof ApiError && error.passing && failures < 5,
      retryDelay: (failures, error) =>
        1_000 * ((error instanceof ApiError && error.retryAfter) || Math.min(2 ** failures, 15)),
    },
  },
});

/** Polling intervals of pages without live events, in milliseconds. Hidden tabs do not poll. */
export const SOON = 3_000;
export const LATER = 10_000;
/** The interval after the caller had no right to see something. */
const MUCH_LATER = 60_000;

function isRefused(error: Error | null): boolean {
  return error instanceof ApiError && (error.status === 401 || error.code === "permission_denied");
}

export const every = (interval: number) => (query: { state: { error: Error | null } }) =>
  isRefused(query.state.error) ? MUCH_LATER : interval;

export const session = queryOptions({
  queryKey: ["session"],
  queryFn: ({ signal }) => get<api.Session>("/session", {}, signal),
  refetchInterval: 30_000,
});

export const keys = queryOptions({
  queryKey: ["keys"],
  queryFn: ({ signal }) => get<{ items: api.Key[] }>("/keys", {}, signal),
  refetchInterval: every(LATER),
});

export const lockOuts = queryOptions({
  queryKey: ["lock-outs"],
  queryFn: ({ signal }) => get<{ items: api.LockOut[] }>("/lock-outs", {}, signal),
  refetchInterval: every(LATER),
});

export const about = queryOptions({
  queryKey: ["about"],
  queryFn: ({ signal }) => get<api.About>("/about", {}, signal),
  staleTime: 60_000,
});

export const health = queryOptions({
  queryKey: ["health"],
  queryFn: ({ signal }) => get<api.Health>("/health", {}, signal),
  refetchInterval: every(LATER),
});

export const connect = (hub: string) =>
  queryOptions({
    queryKey: [hub, "connect"],
    queryFn: ({ signal }) => get<api.Connect>("/connect", { hub, host: window.location.hostname }, signal),
    staleTime: Infinity,
  });

/** `minutes` is called for each request, because the length of a period such as today grows. */
export const overview = (hub: string, period: string, minutes: () => number) =>
  queryOptions({
    queryKey: [hub, "overview", period],
    queryFn: ({ signal }): Promise<api.Overview> =>
      get<api.Overview>("/overview", { hub, minutes: minutes() }, signal).then(rememberCauses),
    refetchInterval: every(5_000),
    placeholderData: (previous, query) => (query?.queryKey[0] === hub ? previous : undefined),
  });

export const hubs = queryOptions({
  queryKey: ["hubs"],
  queryFn: ({ signal }) => get<{ items: api.Hub[]; dynamic: boolean }>("/hubs", {}, signal),
  refetchInterval: every(LATER),
});

/** Selects orchestrations. `zone` is the time zone of dates in `q`. */
export interface Selection {
  q?: string;
  root: boolean;
  zone?: string | undefined;
}

export interface ListFilter extends Selection {
  /** Without it, the server chooses the order that fits the filter. */
  sort?: api.Order | undefined;
  cursor?: string;
}

/** Maximum age of a list in seconds. Browsers with the same list then share one search on the server. */
export const LIST_AGE = 1;

export const orchestrations = (hub: string, filter: ListFilter, limit = 50) =>
  queryOptions({
    queryKey: [hub, "orchestrations", filter, limit],
    queryFn: ({ signal }) =>
      get<api.Orchestrations>(
        `${path("hubs", hub)}/orchestrations`,
        { ...filter, root: filter.root || undefined, limit, age: LIST_AGE },
        signal,
      ),
    placeholderData: keepPreviousData,
  });

/** Numbers by status and cause. The server counts up to 20,000 instances, so it counts large selections less often. */
export const breakdown = (hub: string, selection: Selection) =>
  queryOptions({
    queryKey: [hub, "breakdown", selection],
    queryFn: ({ signal }): Promise<api.Breakdown> =>
      get<api.Breakdown>(
        `${path("hubs", hub)}/breakdown`,
        { ...selection, root: selection.root || undefined, age: LIST_AGE },
        signal,
      ).then(rememberCauses),
    placeholderData: keepPreviousData,
    refetchInterval: (query) => every(query.state.data?.complete === false ? LATER : SOON)(query),
  });

/** Number of failed instances from which a count is expensive, and the seconds for which all browsers then share one. */
const MANY_FAILED = 2_000;
const MANY_FAILED_AGE = 30;

const isExpensive = (counted: api.Breakdown | undefined) =>
  counted !== undefined && (!counted.complete || counted.total >= MANY_FAILED);

/** The causes of the top-level instances that failed since a time and are still failed. The latest failures are counted first. */
export const unrepaired = (hub: string, since: string) =>
  queryOptions({
    queryKey: [hub, "unrepaired", since],
    queryFn: ({ signal, queryKey }): Promise<api.Breakdown> => {
      const age = isExpensive(queryClient.getQueryData(queryKey)) ? MANY_FAILED_AGE : LIST_AGE;
      const search = { q: `status:failed ended>${since}`, root: true, age };
      return get<api.Breakdown>(`${path("hubs", hub)}/breakdown`, search, signal).then(rememberCauses);
    },
    refetchInterval: (query) => every(isExpensive(query.state.data) ? MANY_FAILED_AGE * 1_000 : 5_000)(query),
  });

export const attention = (hub: string) =>
  queryOptions({
    queryKey: [hub, "attention"],
    queryFn: ({ signal }) => get<api.Attention>(`${path("hubs", hub)}/attention`, {}, signal),
    refetchInterval: every(SOON),
  });

export const names = (hub: string) =>
  queryOptions({
    queryKey: [hub, "names"],
    queryFn: ({ signal }) => get<api.Names>(`${path("hubs", hub)}/names`, {}, signal),
    staleTime: 30_000,
  });

const instancePath = (hub: string, id: string) => path("hubs", hub, "orchestrations", id);

export const orchestration = (hub: string, id: string) =>
  queryOptions({
    queryKey: [hub, "orchestration", id],
    queryFn: ({ signal }) => get<api.Orchestration>(instancePath(hub, id), {}, signal),
    refetchInterval: every(LATER),
  });

export const why = (hub: string, kind: "orchestrations" | "entities", id: string) =>
  queryOptions({
    queryKey: [hub, "why", kind, id],
    queryFn: ({ signal }) => get<api.Why>(`${path("hubs", hub, kind, id)}/why`, {}, signal),
    refetchInterval: every(SOON),
  });

/** The key has no task hub at its beginning, because a rewind is not possible a second time. */
export const rewindPlan = (hub: string, id: string, options: RewindOptions = {}) =>
  queryOptions({
    queryKey: ["rewind-plan", hub, id, fieldsOf(options)],
    queryFn: ({ signal }) => get<api.RewindPlan>(`${instancePath(hub, id)}/rewind-plan`, fieldsOf(options), signal),
    gcTime: 0,
    refetchOnWindowFocus: false,
  });

/** The audit log records each plan, so it is read only once, and the key has no task hub at its beginning. */
export const cancelPlan = (hub: string, id: string, force: boolean) =>
  queryOptions({
    queryKey: ["cancel-plan", hub, id, force],
    queryFn: () => change<api.CancelPlan>("POST", `${instancePath(hub, id)}/cancel`, { force, dryRun: true }),
    placeholderData: keepPreviousData,
    staleTime: Infinity,
    gcTime: 0,
  });

export const comparison = (hub: string, left: string, right: string) =>
  queryOptions({
    queryKey: [hub, "comparison", left, right],
    queryFn: ({ signal }) =>
      get<api.Comparison>(`${instancePath(hub, left)}/comparison/${encodeURIComponent(right)}`, {}, signal),
    refetchInterval: every(LATER),
  });

export const pending = (hub: string, id: string, live: boolean) =>
  queryOptions({
    queryKey: [hub, "pending", id],
    queryFn: ({ signal }) => get<api.Pending>(`${instancePath(hub, id)}/pending`, {}, signal),
    refetchInterval: every(SOON),
    enabled: live,
  });

export const steps = (hub: string, id: string) =>
  queryOptions({
    queryKey: [hub, "steps", id],
    queryFn: ({ signal }) => get<api.Steps>(`${instancePath(hub, id)}/steps`, {}, signal),
    // Comparing thousands of steps with the last response takes longer than drawing the visible ones.
    structuralSharing: false,
    // Steps from another page can be older than the instance, whose next change may never come.
    staleTime: 0,
  });

/** One event with its payloads. Only the first one of a history cannot be read this way. */
export const historyEvent = (hub: string, id: string, executionId: string, index: number) =>
  queryOptions({
    queryKey: ["event", hub, id, executionId, index],
    queryFn: async ({ signal }) => {
      const page = await get<api.History>(`${instancePath(hub, id)}/history`, { after: index - 1, limit: 1 }, signal);
      return (page.executionId === executionId && page.items[0]) || null;
    },
    staleTime: Infinity,
  });

export const children = (hub: string, id: string) =>
  infiniteQueryOptions({
    queryKey: [hub, "children", id],
    queryFn: ({ signal, pageParam }) =>
      get<api.Page<api.ChildRow>>(`${instancePath(hub, id)}/children`, { limit: 200, cursor: pageParam }, signal),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: (page) => page.next,
    refetchInterval: every(LATER),
  });

export const batches = (hub: string) =>
  queryOptions({
    queryKey: [hub, "batches"],
    queryFn: ({ signal }) => get<{ items: api.Batch[] }>(`${path("hubs", hub)}/batches`, {}, signal),
    refetchInterval: (query) =>
      every(
        query.state.data?.items.some((batch) => batch.state === "running")
          ? 1_000
          : query.state.data?.items.some((batch) => isLive(batch.outcome))
            ? SOON
            : LATER,
      )(query),
  });

export const batch = (hub: string, id: string) =>
  queryOptions({
    queryKey: [hub, "batches", id],
    queryFn: ({ signal }) => get<api.Batch>(path("hubs", hub, "batches", id), {}, signal),
    refetchInterval: (query) => every(query.state.data?.state === "running" ? 1_000 : LATER)(query),
  });

/** Follows the instances of a bulk action until all have ended. The end of the job discards earlier answers. */
export const batchOutcome = (hub: string, id: string, isRunning: boolean) =>
  queryOptions({
    queryKey: [hub, "batch-outcome", id, isRunning],
    queryFn: ({ signal }) => get<api.BatchOutcome>(`${path("hubs", hub, "batches", id)}/outcome`, {}, signal),
    refetchInterval: (query) => every(isRunning || isLive(query.state.data) ? SOON : LATER)(query),
  });

const isLive = (outcome: api.BatchOutcomeCounts | undefined): boolean =>
  outcome !== undefined && ["Pending", "Running"].some((status) => outcome.byStatus[status as api.Status]);

export const batchFailures = (batch: api.Batch) =>
  queryOptions({
    queryKey: [batch.hub, "batch-failures", batch.id, batch.failed + batch.skipped],
    queryFn: ({ signal }) =>
      get<{ items: api.BatchFailure[]; more?: number }>(
        `${path("hubs", batch.hub, "batches", batch.id)}/failures`,
        {},
        signal,
      ),
    placeholderData: keepPreviousData,
  });

export interface EntityFilter {
  name?: string;
  key?: string;
  transient?: boolean;
  cursor?: string;
}

export const entities = (hub: string, filter: EntityFilter) =>
  queryOptions({
    queryKey: [hub, "entities", filter],
    queryFn: ({ signal }) =>
      get<api.Page<api.Entity>>(`${path("hubs", hub)}/entities`, { ...filter, limit: 50 }, signal),
    placeholderData: keepPreviousData,
    refetchInterval: every(LATER),
  });

export const entity = (hub: string, id: string) =>
  queryOptions({
    queryKey: [hub, "entity", id],
    queryFn: ({ signal }) => get<api.Entity>(path("hubs", hub, "entities", id), { failures: true }, signal),
    refetchInterval: every(SOON),
  });

export const schedules = (hub: string, cursor?: string) =>
  queryOptions({
    queryKey: [hub, "schedules", cursor],
    queryFn: ({ signal }) =>
      get<api.Page<api.Schedule>>(`${path("hubs", hub)}/schedules`, { cursor, runs: true }, signal),
    placeholderData: keepPreviousData,
    refetchInterval: every(SOON),
  });

export const schedule = (hub: string, id: string) =>
  queryOptions({
    queryKey: [hub, "schedules", "one", id],
    queryFn: ({ signal }) => get<api.Schedule>(path("hubs", hub, "schedules", id), {}, signal),
    refetchInterval: every(SOON),
  });

export const cronPreview = (hub: string, query: { cron: string; timeZone: string; startAt?: string; endAt?: string }) =>
  queryOptions({
    queryKey: [hub, "cron-preview", query],
    queryFn: ({ signal }) => get<api.CronPreview>(path("hubs", hub, "cron-preview"), query, signal),
    placeholderData: keepPreviousData,
    gcTime: 0,
  });

/** Sessions in order of ids. */
export const agentSessions = (hub: string) =>
  infiniteQueryOptions({
    queryKey: [hub, "agents"],
    queryFn: ({ signal, pageParam }) =>
      get<api.Page<api.AgentSession>>(`${path("hubs", hub)}/agents`, { cursor: pageParam }, signal),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: (page) => page.next,
    refetchInterval: every(LATER),
  });

/** `modifiedAt` is that of its entity, so that a transcript is read again only after a change. */
export const transcript = (hub: string, id: string, modifiedAt: string | undefined) =>
  queryOptions({
    queryKey: ["transcript", hub, id, modifiedAt],
    queryFn: ({ signal }) => get<api.Transcript>(path("hubs", hub, "agents", id), {}, signal),
    enabled: modifiedAt !== undefined,
    placeholderData: keepPreviousData,
    staleTime: Infinity,
    gcTime: 0,
  });

/** The key has no task hub at its beginning, because the request would fail after the deletion of the task queue. */
export const queueSeries = (hub: string, queue: string) =>
  queryOptions({
    queryKey: ["queue-series", hub, queue],
    queryFn: ({ signal }) => get<api.QueueSeries>(path("hubs", hub, "queues", queue, "series"), {}, signal),
    refetchInterval: every(5_000),
  });

export const worker = (hub: string, id: string) =>
  queryOptions({
    queryKey: [hub, "workers", id],
    queryFn: ({ signal }) => get<api.WorkerDetails>(path("hubs", hub, "workers", id), {}, signal),
    refetchInterval: every(SOON),
  });

export const queues = (hub: string) =>
  queryOptions({
    queryKey: [hub, "queues"],
    queryFn: ({ signal }) => get<api.Queues>(path("hubs", hub, "queues"), {}, signal),
    refetchInterval: every(SOON),
  });

/** The key has no task hub at its beginning, because the request would fail after the deletion of the task queue. */
export const tenants = (hub: string, queue: string) =>
  queryOptions({
    queryKey: ["tenants", hub, queue],
    queryFn: ({ signal }) => get<api.Tenants>(path("hubs", hub, "queues", queue, "tenants"), {}, signal),
    refetchInterval: every(SOON),
  });

export const workers = (hub: string) =>
  queryOptions({
    queryKey: [hub, "workers"],
    queryFn: ({ signal }) => get<api.Workers>(`${path("hubs", hub)}/workers`, {}, signal),
    refetchInterval: every(SOON),
  });

export const versions = (hub: string) =>
  queryOptions({
    queryKey: ["versions", hub],
    queryFn: ({ signal }) => get<api.Versions>(path("hubs", hub, "versions"), {}, signal),
    // A page must not open with the “drained” of an earlier visit.
    gcTime: 0,
  });

export const backlog = (hub: string) =>
  queryOptions({
    queryKey: [hub, "backlog"],
    queryFn: ({ signal }) => get<api.Backlog>(`${path("hubs", hub)}/backlog`, {}, signal),
    refetchInterval: every(SOON),
  });

export const backup = queryOptions({
  queryKey: ["backup"],
  queryFn: ({ signal }) => get<api.BackupStatus>("/backup", {}, signal),
  refetchInterval: every(SOON),
});

export const cluster = queryOptions({
  queryKey: ["cluster"],
  queryFn: ({ signal }) => get<api.Cluster>("/cluster", {}, signal),
  refetchInterval: every(SOON),
});
