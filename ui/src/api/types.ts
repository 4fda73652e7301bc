/** Types of the server's HTTP API. `npm run types` generates those of its OpenAPI document. */
import type * as Schema from "./schemas";

export type * from "./schemas";

export interface Page<T> {
  items: T[];
  next?: string;
}

/** Order of a list: by the time of creation or of the end, newest first with a minus. */
export type Order = "-created" | "created" | "-ended" | "ended";

/** `reopen` is an option of the rewind. */
export type ActionName = Exclude<keyof Schema.Actions, "reopen">;

/** The values of one figure over time; `null` for steps without a measurement. */
export type Values = (number | null)[];

export type HubRight = "read" | "start" | "manage" | "work" | "configure";
export type ClusterRight = "observe" | "operate" | "own";
export type Role = "reader" | "worker" | "client" | "contributor" | "maintainer" | "operator" | "admin";

/** `T`, of which these optional fields are present. */
export type With<T, Field extends keyof T> = T & Required<Pick<T, Field>>;

/** The optional fields that events of a type always have. */
interface EventFields {
  ExecutionStarted: "name";
  ExecutionCompleted: "status";
  TaskScheduled: "name";
  TaskCompleted: "scheduledId";
  TaskFailed: "scheduledId";
  SubOrchestrationCreated: "instanceId" | "name";
  SubOrchestrationCompleted: "scheduledId";
  SubOrchestrationFailed: "scheduledId";
  TimerFired: "timerId";
  EventSent: "instanceId" | "name";
  EventRaised: "name";
  EntitySignaled: "requestId" | "operation";
  EntityCalled: "requestId" | "operation";
  EntityCompleted: "requestId";
  EntityFailed: "requestId";
  EntityLockRequested: "sectionId" | "entities";
  EntityLockGranted: "sectionId";
  EntityUnlocked: "sectionId";
  Other: "name";
}

export type HistoryEvent = {
  [Type in Schema.HistoryEventType]: { type: Type } & With<
    Schema.HistoryEvent,
    "timestamp" | (Type extends keyof EventFields ? EventFields[Type] : never)
  >;
}[Schema.HistoryEventType];

export type History = Omit<Schema.History, "items"> & Page<HistoryEvent>;

export type Orchestrations = Schema.Orchestrations & { sort?: Order };

export type Session = Omit<Schema.Session, "clusterRights" | "hubRights"> & {
  clusterRights: ClusterRight[];
  hubRights: { hubs: string; rights: HubRight[] }[];
};

export type Key = Schema.Key & { role: Role };

export type Overview = Omit<Schema.Overview, "series" | "causes"> & {
  series: With<Schema.Series, "from">;
  causes?: With<Schema.Cause, "hub">[];
};
