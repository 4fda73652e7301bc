/**
 * Types of the server's HTTP API, which `/openapi.json` describes. Absent values are omitted and never `null`, except
 * in time series.
 */

/** RFC 3339, UTC. */
export type Time = string;
export type Status = "Pending" | "Running" | "Suspended" | "Completed" | "Failed" | "Terminated" | "Canceled";
export type WorkKind = "orchestration" | "activity" | "entity";
export type Severity = "ok" | "note" | "warning" | "critical";

export interface Page<T> {
  items: T[];
  next?: string;
}

/** A payload of a user program: usually JSON, but any text is possible. Pages must show it as text only. */
export interface Payload {
  text: string;
  /** Size of the whole payload in UTF-8. */
  bytes: number;
  /** Whether `text` is only the beginning. `href` leads to the whole payload. */
  truncated?: true;
  href?: string;
  /** Whether `text` is only a reference to a large payload that the SDK stored elsewhere. */
  external?: true;
}

export interface Failure {
  type: string;
  message: string;
  stackTrace?: string;
  nonRetriable?: true;
  properties?: Record<string, unknown>;
  inner?: Failure;
}

/** Whether an action is allowed now. The reason is shown on the disabled button. */
export interface ActionPermit {
  allowed: boolean;
  reason?: string;
}

// Orchestrations

export interface Term {
  field: "id" | "status" | "name" | "version" | "tag" | "created" | "ended" | "error" | "root" | "parent";
  text: string;
  label: string;
}

export interface OrchestrationRow {
  instanceId: string;
  name: string;
  version?: string;
  status: Status;
  createdAt: Time;
  updatedAt: Time;
  completedAt?: Time;
  scheduledStart?: Time;
  tags?: Record<string, string>;
  parent?: string;
  customStatus?: string;
  failure?: string;
  /** The innermost error of the failure, such as `ValueError: card declined`. */
  cause?: string;
}

/** Order of a list: by the time of creation or of the end, newest first with a minus. */
export type Order = "-created" | "created" | "-ended" | "ended";

export interface Orchestrations extends Page<OrchestrationRow> {
  asOf: Time;
  /** The order that was used. Without a request for one, it depends on the filter. */
  sort?: Order;
  /** Present with `next`: the search has come to this time, which is one of creation or of an end, as in `sort`. */
  searchedTo?: Time;
  terms: Term[];
}

/** Failed instances with the same cause. */
export interface Cause {
  cause: string;
  count: number;
  /** Names of the orchestrations that failed. */
  orchestrations: string[];
  first: Time;
  last: Time;
  /** The instance that failed last. */
  instanceId: string;
  /** Filter term that finds the instances with this cause. */
  q: string;
}

/** Numbers of the instances that match a filter. */
export interface Breakdown {
  asOf: Time;
  total: number;
  /** If false, only the newest instances were counted, back to `searchedTo`. */
  complete: boolean;
  searchedTo?: Time;
  byStatus: Partial<Record<Status, number>>;
  /** At most 50, most frequent first. */
  causes: Cause[];
  terms: Term[];
}

export type ActionName = "suspend" | "resume" | "terminate" | "restart" | "rewind" | "raiseEvent" | "purge";

export interface Orchestration extends OrchestrationRow {
  hub: string;
  executionId: string;
  input?: Payload;
  output?: Payload;
  customStatusPayload?: Payload;
  failureDetails?: Failure;
  /** Ancestors, topmost first, without the instance itself. */
  ancestors: { instanceId: string; name?: string; status?: Status }[];
  traceId?: string;
  expiresAt?: Time;
  partition: number;
  historyEvents?: number;
  actions: Record<ActionName, ActionPermit>;
  cli: string;
}

export interface Start {
  name: string;
  instanceId?: string;
  version?: string;
  inputText?: string;
  scheduledStart?: Time;
  tags?: Record<string, string>;
  replace?: boolean;
}

export interface WorkerRef {
  id: string;
  node: number;
  address?: string;
}

export interface Reason {
  kind: string;
  severity: "ok" | "attention";
  text: string;
  advice?: string;
  work?: WorkKind;
  name?: string;
  version?: string;
  since?: Time;
  until?: Time;
  attempt?: number;
  worker?: WorkerRef;
  instanceId?: string;
  workers?: number;
}

export interface Why {
  asOf: Time;
  summary: string;
  waiting: boolean;
  severity: "ok" | "attention";
  reasons: Reason[];
  more?: number;
  /** From this instance to the last cause; absent if there is only one link. */
  chain?: ChainLink[];
}

export interface ChainLink {
  instanceId: string;
  kind: "orchestration" | "entity";
  /** What the instance waits for. The last link names the cause. */
  text: string;
  /** Present on the last link if it waits for a worker. */
  work?: WorkKind;
}

// History

/** Fields of all results. `startedAt` is the time at which the work item was leased to a worker. */
interface Answer {
  scheduledId: number;
  startedAt?: Time;
  attempt?: number;
}

/** `index` counts from 0 within the execution. `eventId` is the id of the action, or -1 for events without one. */
export type HistoryEvent = { index: number; eventId: number; timestamp: Time } & (
  | { type: "OrchestratorStarted" }
  | { type: "OrchestratorCompleted" }
  | {
      type: "ExecutionStarted";
      name: string;
      version?: string;
      input?: Payload;
      parentInstance?: string;
      scheduledStart?: Time;
      tags?: Record<string, string>;
      traceId?: string;
    }
  | { type: "ExecutionCompleted"; status: Status | "ContinuedAsNew"; result?: Payload; failure?: Failure }
  | { type: "ExecutionTerminated"; reason?: Payload; recurse: boolean }
  | { type: "ExecutionSuspended"; reason?: Payload }
  | { type: "ExecutionResumed"; reason?: Payload }
  | { type: "ExecutionRewound"; reason?: Payload }
  | { type: "TaskScheduled"; name: string; version?: string; input?: Payload; tags?: Record<string, string> }
  | ({ type: "TaskCompleted"; result?: Payload } & Answer)
  | ({ type: "TaskFailed"; failure?: Failure } & Answer)
  | { type: "SubOrchestrationCreated"; instanceId: string; name: string; version?: string; input?: Payload }
  | ({ type: "SubOrchestrationCompleted"; result?: Payload } & Answer)
  | ({ type: "SubOrchestrationFailed"; failure?: Failure } & Answer)
  | { type: "TimerCreated"; fireAt?: Time }
  | { type: "TimerFired"; timerId: number; fireAt?: Time }
  | { type: "EventSent"; instanceId: string; name: string; input?: Payload }
  | { type: "EventRaised"; name: string; input?: Payload }
  | {
      type: "EntitySignaled";
      requestId: string;
      entityId?: string;
      operation: string;
      input?: Payload;
      scheduledTime?: Time;
    }
  | {
      type: "EntityCalled";
      requestId: string;
      entityId?: string;
      operation: string;
      input?: Payload;
      scheduledTime?: Time;
    }
  | { type: "EntityCompleted"; requestId: string; result?: Payload }
  | { type: "EntityFailed"; requestId: string; failure?: Failure }
  | { type: "EntityLockRequested"; sectionId: string; entities: string[] }
  | { type: "EntityLockGranted"; sectionId: string }
  | { type: "EntityUnlocked"; sectionId: string; entityId?: string }
  | { type: "ContinuedAsNew"; input?: Payload }
  | { type: "Other"; name: string }
);

export interface History extends Page<HistoryEvent> {
  executionId: string;
  total: number;
  /** Whether a new execution has started since the requested one. The page then starts at index 0. */
  restarted?: true;
  asOf: Time;
}

export interface PendingItem {
  kind: "turn" | "activity" | "timer" | "child";
  taskId?: number;
  name?: string;
  version?: string;
  state: "queued" | "at-worker" | "delayed" | "parked" | "armed" | "running";
  since?: Time;
  until?: Time;
  attempt?: number;
  worker?: WorkerRef;
  instanceId?: string;
}

export interface Pending {
  asOf: Time;
  items: PendingItem[];
  more?: number;
}

export interface ChildRow {
  instanceId: string;
  taskId: number;
  name: string;
  /** Absent if the sub-orchestration was purged or is not created yet. */
  status?: Status;
  createdAt?: Time;
  completedAt?: Time;
  version?: string;
  failure?: string;
  mayHaveChildren: boolean;
}

/** Work that a rewind runs again, with the failure that it had. */
export interface RewoundActivity {
  taskId: number;
  name: string;
  version?: string;
  failure?: string;
}

export interface RewindPlan {
  asOf: Time;
  activities: RewoundActivity[];
  subOrchestrations: (RewoundActivity & { instanceId: string })[];
  /** Number of results that are kept. */
  kept: number;
  /** Names of the steps from which it can be rewound. */
  steps?: string[];
  more?: number;
}

// Comparison of two runs

export interface RunStep {
  taskId?: number;
  /** Index of the event that scheduled it. */
  index: number;
  scheduledAt?: Time;
  startedAt?: Time;
  endedAt?: Time;
  outcome: "completed" | "failed" | "pending";
  failure?: string;
  instanceId?: string;
}

export type Difference = "only-left" | "only-right" | "outcome" | "input" | "result" | "duration";

export interface ComparedStep {
  kind: "activity" | "sub-orchestration" | "timer" | "event" | "entity";
  name: string;
  left?: RunStep;
  right?: RunStep;
  difference?: Difference;
}

export interface Comparison {
  asOf: Time;
  left: OrchestrationRow;
  right: OrchestrationRow;
  /** Index in `steps`. */
  firstDifference?: number;
  steps: ComparedStep[];
  more?: number;
}

// Bulk actions

export type BatchAction = "suspend" | "resume" | "terminate" | "restart" | "rewind" | "purge";

export interface BatchRequest {
  action: BatchAction;
  reason?: string;
  recursive?: boolean;
  q?: string;
  root?: boolean;
  /** Time zone of dates in `q`. */
  zone?: string;
  instanceIds?: string[];
  /** For `restart`: whether the old instances stay, and new ones are started. Default: true. */
  newInstanceIds?: boolean;
  /** For `rewind`: the step from which everything runs again. */
  from?: string;
  dryRun?: boolean;
  confirm?: string;
}

export interface BatchPlan {
  matches: number;
  /** If false, counting stopped early, and the numbers are lower bounds. */
  complete: boolean;
  eligible: number;
  sample: OrchestrationRow[];
  terms: Term[];
  /** The listed ids that no instance has. */
  notFound?: string[];
}

export interface Batch {
  id: string;
  hub: string;
  /** The caller with whose rights it runs. */
  createdBy?: string;
  action: BatchAction;
  reason?: string;
  recursive?: boolean;
  newInstanceIds?: boolean;
  /** For `rewind`: the step from which everything runs again. */
  from?: string;
  terms?: Term[];
  instanceIds?: number;
  state: "running" | "completed" | "canceled" | "failed";
  createdAt: Time;
  updatedAt: Time;
  endedAt?: Time;
  expected?: number;
  done: number;
  skipped: number;
  failed: number;
  error?: string;
}

export interface BatchFailure {
  instanceId: string;
  skipped: boolean;
  reason: string;
}

/** What has become of the instances that a bulk action has changed or started. */
export interface BatchOutcome {
  asOf: Time;
  changed: number;
  /** Number of those whose status is known: the first 10,000. */
  followed: number;
  byStatus: Partial<Record<Status, number>>;
  /** Number of instances that were purged since. */
  gone: number;
  /** Instances that have not completed, failed ones first. */
  items: OrchestrationRow[];
}

// Entities and schedules

export interface Entity {
  id: string;
  name: string;
  key: string;
  modifiedAt: Time;
  backlog: number;
  lockedBy?: string;
  /** Only its beginning in lists. */
  state?: Payload;
}

export interface Schedule {
  id: string;
  entityId: string;
  status: "Active" | "Paused" | "Uninitialized";
  orchestration: string;
  orchestrationInput?: Payload;
  orchestrationInstanceId?: string;
  intervalSeconds: number;
  startAt?: Time;
  endAt?: Time;
  startImmediatelyIfLate?: boolean;
  createdAt?: Time;
  modifiedAt?: Time;
  lastRunAt?: Time;
  nextRunAt?: Time;
  actions: Record<"pause" | "resume" | "delete", ActionPermit>;
}
