/** Overview, workers, backlog and cluster of the fake server, with plausible figures that change over time. */
import type {
  Backlog,
  BackupStatus,
  Cluster,
  Health,
  HubSummary,
  Overview,
  Values,
  Workers,
} from "../../src/api/types";
import { generator } from "./instances";
import { attention, breakdown, COUNTS } from "./lists";
import { inParts } from "./phrase";
import { iso, type Shop } from "./shop";

const health: Health = {
  severity: "warning",
  findings: [
    {
      severity: "warning",
      kind: "no-worker",
      what: "41 activities “RenderInvoice” wait in the hub default, and no connected worker takes them.",
      advice: "Start a worker that has registered RenderInvoice.",
    },
    {
      severity: "note",
      kind: "disk",
      what: "The disk of node-3 is 71 % full.",
      advice: "Use a larger disk, delete ended instances sooner (`retention`), or add nodes.",
      adviceParts: inParts("Use a larger disk, delete ended instances sooner (`retention`), or add nodes."),
    },
  ],
};

export function fakeHealth(): Health {
  return health;
}

/** For how long the server had run when the tests began. */
const KNOWN_MINUTES = 20;

export function overview(shop: Shop, minutes: number): Overview {
  const stepSeconds = minutes <= 60 ? 5 : 30;
  const points = (minutes * 60) / stepSeconds;
  const last = Math.floor(Date.now() / 1_000 / stepSeconds);
  const series = (shape: (t: number, random: number) => number, seed: number, digits = 1): Values =>
    Array.from({ length: points }, (_, n) =>
      n < points * 0.06
        ? null
        : Number(Math.max(0, shape(last - points + n, generator((last - points + n) * 31 + seed)())).toFixed(digits)),
    );
  const wave = (t: number, period: number) => Math.sin((t * stepSeconds) / period);
  const started = series((t, r) => 38 + 9 * wave(t, 190) + 8 * r, 1);
  const queued = series((t, r) => 44 + 16 * Math.max(0, wave(t, 150)) + 6 * r, 5, 0);
  const all = {
    started,
    completed: series((t, r) => 37 + 9 * wave(t - 2, 190) + 7 * r, 2),
    failed: series((t, r) => (r > 0.8 ? 1.4 * r : 0.2) + Math.max(0, wave(t, 90) - 0.9) * 20, 3),
    workItems: series((t, r) => 310 + 70 * wave(t, 190) + 50 * r, 4),
    dispatchP50Ms: series((t, r) => 1.2 + 0.3 * wave(t, 60) + 0.5 * r, 6, 2),
    dispatchP99Ms: series((t, r) => 7 + 2 * wave(t, 80) + 9 * r ** 4, 7, 2),
    turnaroundP50Ms: series((t, r) => 46 + 8 * wave(t, 100) + 8 * r, 8, 1),
    turnaroundP99Ms: series((t, r) => 820 + 240 * wave(t, 130) + 300 * r, 9, 0),
    queued,
    out: series((t, r) => 62 + 14 * wave(t, 190) + 8 * r, 10, 0),
  };
  const end = (values: Values) => values.at(-1) ?? 0;
  return {
    asOf: iso(),
    health,
    now: {
      startedPerSecond: end(all.started),
      completedPerSecond: end(all.completed),
      failedPerSecond: end(all.failed),
      workItemsPerSecond: end(all.workItems),
      dispatchP50Ms: end(all.dispatchP50Ms),
      dispatchP99Ms: end(all.dispatchP99Ms),
      turnaroundP50Ms: end(all.turnaroundP50Ms),
      turnaroundP99Ms: end(all.turnaroundP99Ms),
      queued: end(all.queued),
      out: end(all.out),
      parked: 0,
      workers: 4,
    },
    series: { from: iso((last - points) * stepSeconds * 1_000), stepSeconds, ...all },
    latencies: { dispatchP50Ms: 1.4, dispatchP99Ms: 12, turnaroundP50Ms: 50, turnaroundP99Ms: 1_400 },
    ...(minutes > KNOWN_MINUTES && { knownSince: iso(shop.born - KNOWN_MINUTES * 60_000) }),
    causes: breakdown(shop, "").causes.map((cause) => ({ hub: "default", ...cause })),
    attention: attention(shop, "default"),
    names: [
      {
        hub: "default",
        name: "OrderFlow",
        running: 9,
        completed: 412,
        failed: 3,
        terminated: 1,
        durationP50Ms: 840,
        durationP99Ms: 95_000,
      },
      { hub: "default", running: 2, completed: 0, failed: 0, terminated: 0 },
    ],
    failing: [
      { hub: "default", kind: "entity", name: "chat", count: 4, dropped: 4, last: iso(), lastInstance: "@chat@ann" },
      {
        hub: "default",
        kind: "activity",
        name: "ChargeCard",
        count: 38,
        last: iso(Date.now() - 21_000),
        lastInstance: "charge-48199",
        lastMessage: "PaymentDeclinedError: Card ending in 4242 was declined by the issuer (insufficient_funds)",
      },
      {
        hub: "default",
        kind: "orchestration",
        name: "ChargeOrder",
        count: 12,
        last: iso(Date.now() - 80_000),
        lastInstance: "charge-48199",
        lastMessage: "PaymentDeclinedError: Card ending in 4242 was declined",
      },
      {
        hub: "default",
        kind: "activity",
        name: "ReserveStock",
        count: 7,
        last: iso(Date.now() - 310_000),
        lastInstance: "order-48213",
        lastMessage: "TimeoutError: warehouse-eu did not answer within 1.5 s",
      },
    ],
    oldest: {
      hub: "default",
      kind: "activity",
      name: "RenderInvoice",
      version: "2.4",
      instanceId: "invoices-2026-11",
      since: iso(shop.born - 41 * 60_000),
    },
    hubs: hubSummaries(),
  };
}

export function hubSummaries(): HubSummary[] {
  const billing = { total: 3_120, byStatus: { Completed: 3_098, Failed: 20, Running: 2 } };
  return [
    { name: "default", queued: 47, out: 63, parked: 0, workers: 3, counts: { asOf: iso(), ...COUNTS } },
    { name: "billing", queued: 0, out: 2, parked: 0, workers: 1, counts: { asOf: iso(), ...billing } },
  ];
}

export function workers(shop: Shop): Workers {
  const slots = (o: number, a: number, e: number) => ({
    orchestration: { used: o, total: 100 },
    activity: { used: a, total: 100 },
    entity: { used: e, total: 100 },
  });
  return {
    asOf: iso(),
    unreachableNodes: [],
    items: [
      {
        id: "shop-5d8f,1,07c2",
        node: 1,
        nodeName: "node-1",
        address: "10.0.4.11:50811",
        sdk: "durabletask-dotnet/1.19.1",
        subject: "the key shop",
        connectedAt: iso(shop.born - 19 * 36e5),
        slots: slots(4, 31, 0),
      },
      {
        id: "shop-5d8f,1,9be0",
        node: 2,
        nodeName: "node-2",
        address: "10.0.4.12:41007",
        sdk: "durabletask-dotnet/1.19.1",
        subject: "the key shop",
        connectedAt: iso(shop.born - 19 * 36e5),
        slots: slots(2, 100, 1),
      },
      {
        id: "platform-7f9c,12,a81b",
        node: 1,
        nodeName: "node-1",
        address: "10.0.4.17:50122",
        sdk: "durabletask-python/1.4.0",
        connectedAt: iso(shop.born - 5 * 6e4),
        slots: slots(0, 1, 0),
        filters: {
          orchestrations: [{ name: "ProvisionTenant" }, { name: "WarmCaches" }],
          activities: [
            { name: "CreateDatabase" },
            { name: "RunMigrations", versions: ["", "2.1"] },
            { name: "SendWelcome" },
          ],
          entities: [],
        },
      },
    ],
  };
}

export function backlog(shop: Shop): Backlog {
  return {
    asOf: iso(),
    unreachablePartitions: [],
    items: [
      {
        kind: "activity",
        name: "RenderInvoice",
        version: "2.4",
        queued: 41,
        out: 0,
        delayed: 0,
        parked: 0,
        oldestSince: iso(shop.born - 41 * 6e4),
        workers: 0,
      },
      {
        kind: "activity",
        name: "Resize",
        queued: 6,
        out: 58,
        delayed: 0,
        parked: 0,
        oldestSince: iso(Date.now() - 900),
        workers: 2,
      },
      { kind: "activity", name: "Refund", queued: 0, held: 1_204, out: 20, delayed: 0, parked: 0, workers: 2 },
      { kind: "activity", name: "ReserveStock", queued: 0, out: 3, delayed: 2, parked: 0, workers: 2 },
      { kind: "orchestration", name: "OrderFlow", queued: 0, out: 6, delayed: 0, parked: 0, workers: 2 },
      { kind: "entity", name: "customer", queued: 0, out: 1, delayed: 0, parked: 0, workers: 2 },
    ],
  };
}

export function backup(): BackupStatus {
  return {
    url: "s3://acme-backups/longhaul",
    safeUntil: iso(Date.now() - 3_000),
    restorableFrom: iso(Date.now() - 7 * 86_400_000),
    storedBytes: 41 * 2 ** 30,
    heldLogBytes: 0,
    seal: "open",
  };
}

export function cluster(): Cluster {
  const node = (id: number, more: object = {}) => ({
    id,
    name: `node-${id}`,
    state: "active" as const,
    up: true,
    contactSinceSeconds: 0,
    clientsAddress: `10.0.4.${id}:8080`,
    peersAddress: `10.0.4.${id}:7070`,
    zone: `eu-north-1${"abc"[id - 1]}`,
    replicasHeld: 8,
    partitionsLed: [3, 3, 2][id - 1]!,
    version: "0.1.0",
    diskBytes: 512e9,
    diskFreeBytes: [310e9, 288e9, 148e9][id - 1]!,
    ...more,
  });
  return {
    clusterId: "3f0a9c1de4b84f6f8a5d7c2b1e0f9a8b",
    answeredBy: 1,
    maybeOld: false,
    replicas: 3,
    nodes: [
      node(1),
      node(2),
      node(3),
      {
        ...node(1),
        id: 4,
        name: "node-4",
        zone: "eu-north-1a",
        replicasHeld: 0,
        partitionsLed: 0,
        clientsAddress: "10.0.4.4:8080",
        peersAddress: "10.0.4.4:7070",
      },
    ],
    partitions: Array.from({ length: 8 }, (_, id) => ({
      id,
      range: `${(id * 2).toString(16)}000-${(id * 2 + 1).toString(16)}fff`,
      bytes: (id + 1) * 40_000_000,
      commandsPerSecond: 120 + id,
      ...(id === 2 ? { splittingInto: 8 } : {}),
      ...(id === 6 ? {} : { leader: (id % 3) + 1 }),
      voters: [1, 2, 3],
      wanted: id === 5 ? [1, 2, 4] : [1, 2, 3],
      learners: id === 5 ? [{ node: 4, lag: 18_220 }] : [],
      ...(id === 5 ? { move: { add: 4, remove: 3, phase: "catching-up" as const } } : {}),
    })),
    metaGroup: { leader: 1, voters: [1, 2, 3] },
    health,
  };
}
