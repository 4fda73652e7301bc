/** The data of the fake server. Requests never change it; a test may, to choose the next response. */
import type { ActionName, ActionPermit, Entity, Orchestration, Queue, Schedule, Status } from "../../src/api/types";
import { payload } from "./history";
import { HOSTILE } from "./hostile";
import { type Instance, seedInstances } from "./instances";
import { queues } from "./queues";

const ENDED: Status[] = ["Completed", "Failed", "Terminated"];

export class Refused extends Error {
  constructor(
    readonly status: number,
    readonly code: string,
    message: string,
    readonly extra: { hint?: string; field?: string } = {},
  ) {
    super(message);
  }
}

export class Shop {
  instances: Map<string, Instance>;
  entities: Map<string, Entity>;
  schedules: Map<string, Schedule>;
  queues: Queue[];
  readOnly = false;

  constructor(readonly born = Date.now()) {
    this.queues = queues(born);
    this.instances = new Map(seedInstances(born).map((instance) => [instance.row.instanceId, instance]));
    this.entities = new Map(seedEntities(born).map((entity) => [entity.id, entity]));
    this.schedules = new Map(seedSchedules(born).map((schedule) => [schedule.id, schedule]));
  }

  find(id: string): Instance {
    const found = this.instances.get(id);
    if (!found)
      throw new Refused(404, "not_found", `There is no orchestration “${id}” in this task hub.`, {
        hint: "It may have been purged, by hand or by retention.",
      });
    return found;
  }

  one(hub: string, id: string): Orchestration {
    const { row, events, input, output, customStatus, failure } = this.find(id);
    const ancestors: Orchestration["ancestors"] = [];
    for (let parent = row.parent; parent; parent = this.instances.get(parent)?.row.parent) {
      const above = this.instances.get(parent)?.row;
      ancestors.unshift({ instanceId: parent, ...(above ? { name: above.name, status: above.status } : {}) });
    }
    return {
      ...row,
      hub,
      executionId: "6f1c2c0e8f0b4c0e9a7d2f3b5a6c7d8e",
      ...(input ? { input } : {}),
      ...(output ? { output } : {}),
      ...(customStatus ? { customStatusPayload: customStatus } : {}),
      ...(failure ? { failureDetails: failure } : {}),
      ancestors,
      traceId: "4bf92f3577b34da6a3ce929d0e0e4736",
      ...(row.completedAt ? { expiresAt: new Date(Date.parse(row.completedAt) + 30 * 864e5).toISOString() } : {}),
      partition: 2,
      historyEvents: events.length,
      actions: permits(row.status),
      cli: `longhaul instance get ${id} --hub=${hub}`,
    };
  }
}

export function iso(at = Date.now()): string {
  return new Date(at).toISOString();
}

const yes: ActionPermit = { allowed: true };
const no = (reason: string): ActionPermit => ({ allowed: false, reason });

function permits(status: Status): Record<ActionName, ActionPermit> {
  const ended = ENDED.includes(status);
  const over = no(`It has ended (${status}).`);
  return {
    suspend: ended ? over : status === "Suspended" ? no("It is suspended already.") : yes,
    resume: status === "Suspended" ? yes : no("It is not suspended."),
    cancel: ended ? over : yes,
    terminate: ended ? over : yes,
    raiseEvent: ended ? over : yes,
    retry: ended ? over : yes,
    restart: yes,
    rewind: status === "Failed" ? yes : no("Only a failed orchestration can be rewound."),
    purge: ended ? yes : no("It is still running. Terminate it first."),
  };
}

function seedEntities(now: number): Entity[] {
  const entity = (name: string, key: string, state: unknown, more: Partial<Entity> = {}): Entity => ({
    id: `@${name}@${key}`,
    name,
    key,
    modifiedAt: iso(now - 60_000),
    backlog: 0,
    state: payload(state),
    ...more,
  });
  return [
    entity(
      "customer",
      "nordlicht-bikes",
      { limit: 1000, open: [48213], since: "2021-04-02" },
      { lockedBy: "order-48213", backlog: 3 },
    ),
    entity("chat", "ann", ["Hello"], {
      size: { bytes: 1_000_000, limit: 1_048_576, nearLimit: true },
      dropped: {
        count: 4,
        lastAt: iso(now - 60_000),
        lastOperation: "say",
        lastError: { type: "InvalidEntityAnswer", message: "entityState has 1100000 bytes" },
      },
    }),
    ...Array.from({ length: 8 }, (_, n) =>
      entity(
        "counter",
        `shop-${String(n).padStart(2, "0")}`,
        { value: n * 13, updated: iso(now - n * 1e5) },
        { modifiedAt: iso(now - n * 1e5) },
      ),
    ),
    ...HOSTILE.slice(0, 40).map((text) => entity("hostile", text, text)),
  ];
}

function seedSchedules(now: number): Schedule[] {
  const schedule = (
    id: string,
    orchestration: string,
    intervalSeconds: number,
    status: Schedule["status"],
    more: Partial<Schedule> = {},
  ): Schedule => ({
    id,
    entityId: `@schedule@${id}`,
    status,
    orchestration,
    intervalSeconds,
    createdAt: iso(now - 40 * 864e5),
    lastRunAt: iso(now - intervalSeconds * 400),
    ...(status === "Active" ? { nextRunAt: iso(now + intervalSeconds * 600) } : {}),
    actions: {
      pause: status === "Active" ? yes : no("It is paused already."),
      resume: status === "Paused" ? yes : no("It is not paused."),
      delete: yes,
    },
    ...more,
  });
  return [
    schedule("nightly-report", "NightlyReport", 86_400, "Active", { orchestrationInput: payload({ format: "pdf" }) }),
    schedule("sync-inventory", "SyncInventory", 300, "Active"),
    schedule("weekday-sales", "NightlyReport", 0, "Active", {
      version: "2.0",
      tags: { team: "sales" },
      nextRunAt: iso(now + 864e5),
      cron: {
        expression: "0 6 * * MON-FRI",
        description: "At 06:00, Monday through Friday",
        timeZone: "Europe/Berlin",
        overlap: "skip",
        queued: 0,
        catchUpSeconds: 86_400,
        upcoming: [1, 2, 3, 4, 5].map((days) => iso(now + days * 864e5)),
        upcomingLocal: [1, 2, 3, 4, 5].map((days) => `${iso(now + days * 864e5 + 36e5).slice(0, 19)}+01:00`),
        skipped: 2,
        missed: 0,
        gaps: [
          {
            first: iso(now - 2 * 864e5),
            last: iso(now - 864e5),
            count: 2,
            kind: "runsSkipped",
            reason: "the previous run was still in progress",
          },
        ],
      },
      problems: [
        {
          kind: "runsSkipped",
          what: "runs are skipped because an earlier run is still in progress",
          whatParts: [{ kind: "text", text: "runs are skipped because an earlier run is still in progress" }],
          advice: "terminate that run",
          adviceParts: [{ kind: "text", text: "terminate that run" }],
        },
      ],
    }),
    schedule("cleanup-thumbs", "ThumbnailBatch", 3_600, "Paused"),
    schedule(HOSTILE[0]!, HOSTILE[1]!, 45, "Active", { orchestrationInput: { text: HOSTILE[2]!, bytes: 9 } }),
  ];
}
