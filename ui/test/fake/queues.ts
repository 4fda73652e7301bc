/** Task queues and pauses of the fake server. */
import type { Pause, Queue, Queues, QueuesChanged, Tenants } from "../../src/api/types";
import { HOSTILE } from "./hostile";
import { iso, Refused } from "./shop";

const IDLE = { waiting: 0, running: 0, instances: 0, perSecond: 0 };

export class TaskQueues {
  /** The task queues of each task hub. */
  byHub: Record<string, Queue[]>;
  hubPauses = new Map<string, Pause>();
  unconfirmedPartitions: number[] = [];
  /** The body of the last request that has changed settings. */
  lastPatch: object | undefined;

  constructor(now: number) {
    const waits = (waiting: number, seconds: number, heldBy: string) => ({
      ...IDLE,
      waiting,
      oldestSince: iso(now - seconds * 1_000),
      heldBy,
    });
    const tenants = { tenant: "tag:customer", tenantInstances: 2, tenants: { acme: { weight: 5, instances: 10 } } };
    this.byHub = {
      default: [
        {
          name: "imports",
          settings: { orchestrations: ["Import*"], instances: 50, ...tenants },
          ...waits(310, 720, "tenant-instances"),
          running: 7,
          instances: 14,
          perSecond: 12.4,
        },
        {
          name: "mail",
          settings: { activities: ["SendWelcome"], rate: "30/m" },
          pause: { since: iso(now - 36e5), reason: "the provider is down" },
          ...waits(18, 3_500, "pause"),
        },
        {
          name: "payments",
          settings: { activities: ["ChargeCard", "Refund"], concurrency: 20, rate: "100/s", timeout: "2m" },
          ...waits(1_204, 48, "concurrency"),
          running: 20,
          perSecond: 61,
        },
      ],
    };
  }

  list(hub: string): Queues {
    const hubPause = this.hubPauses.get(hub);
    return { asOf: iso(), items: this.byHub[hub] ?? [], unreachablePartitions: [], ...(hubPause && { hubPause }) };
  }

  tenants(hub: string, name: string): Tenants {
    this.find(hub, name);
    const other = { settings: { weight: 1, instances: 2 }, running: 1, instances: 2 };
    const items = [
      { name: "acme", settings: { weight: 5, instances: 10 }, waiting: 280, running: 5, instances: 10 },
      { name: HOSTILE[0]!, waiting: 26, ...other },
      { name: "", waiting: 4, ...other },
    ];
    return { items, hasMore: false };
  }

  set(hub: string, name: string, patch: Record<string, any>, keepPauses: boolean): QueuesChanged {
    if (patch.rate && !/^\d+\/[smh]$/.test(patch.rate))
      throw new Refused(400, "invalid_argument", `"${patch.rate}" is not a rate; use one such as 100/s`, {
        field: "rate",
      });
    const paused = this.byHub[hub]?.find((it) => it.name === name && it.pause);
    if (keepPauses && paused && "activities" in patch) {
      const message = `this change ends the pause of task queue ${name} for ${paused.settings.activities}`;
      throw new Refused(409, "failed_precondition", message, { field: "keepPauses" });
    }
    this.lastPatch = patch;
    const all = (this.byHub[hub] ??= []);
    const isNew = !all.some((it) => it.name === name);
    if (isNew) all.push({ name, settings: {}, ...IDLE });
    const queue = this.find(hub, name);
    queue.settings = Object.fromEntries(
      Object.entries({ ...queue.settings, ...patch }).filter(([, it]) => it !== null),
    );
    return this.outcome(isNew ? { created: [name] } : { changed: [name] });
  }

  delete(hub: string, name: string): QueuesChanged {
    const queue = this.find(hub, name);
    this.byHub[hub] = this.byHub[hub]!.filter((it) => it !== queue);
    return this.outcome({ deleted: [name] });
  }

  pause(hub: string, name: string, verb: string, reason?: string): QueuesChanged {
    if (verb === "pause") this.find(hub, name).pause = newPause(reason);
    else delete this.find(hub, name).pause;
    return this.outcome({ changed: [name] });
  }

  pauseHub(hub: string, verb: string, reason?: string): QueuesChanged {
    if (verb === "pause") this.hubPauses.set(hub, newPause(reason));
    else this.hubPauses.delete(hub);
    return this.outcome({});
  }

  private find(hub: string, name: string): Queue {
    const queue = this.byHub[hub]?.find((it) => it.name === name);
    if (!queue) throw new Refused(404, "not_found", `there is no task queue ${name} in task hub ${hub}`);
    return queue;
  }

  private outcome(names: Partial<QueuesChanged>): QueuesChanged {
    return {
      created: [],
      changed: [],
      deleted: [],
      notes: [],
      unconfirmedPartitions: this.unconfirmedPartitions,
      ...names,
    };
  }
}

function newPause(reason?: string): Pause {
  return { since: iso(), ...(reason && { reason }) };
}
