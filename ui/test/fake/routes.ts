/** Maps the paths of the HTTP API to fixed responses. Tests that filter or change something use a real server. */
import type { IncomingMessage, ServerResponse } from "node:http";
import type * as api from "../../src/api/types";
import { CLUSTER, keys, lockOuts, SESSION } from "./access";
import { batches, FAILURES, outcome, plan } from "./batches";
import { attention, breakdown, list } from "./lists";
import { backlog, backup, cluster, fakeHealth, hubSummaries, overview, workers } from "./metrics";
import { waiting } from "./phrase";
import { tenants } from "./queues";
import { compare, rewindPlan, steps } from "./runs";
import { iso, Refused, type Shop } from "./shop";

type Body = Record<string, unknown>;
interface Call {
  shop: Shop;
  query: URLSearchParams;
  body: Body;
  response: ServerResponse;
}
/** Returns the JSON body for status 200; undefined if it has sent the response itself. */
type Route = (call: Call, ...parts: string[]) => unknown;

const LIST = "hubs/([^/]+)/orchestrations";
const ONE = `${LIST}/([^/]+)`;
const QUEUE = "hubs/([^/]+)/queues/([^/]+)";

const ROUTES: [method: string, pattern: string, route: Route][] = [
  [
    "GET",
    "about",
    ({ shop }): api.About => ({
      product: "Longhaul",
      version: "0.1.0",
      clusterId: CLUSTER,
      node: { id: 1, name: "node-1" },
      partitions: 8,
      readOnly: shop.readOnly,
      ephemeral: false,
      dataDir: "./longhaul-data",
      traceUrl: "http://localhost:16686/trace/{traceId}",
      limits: { payloadBytes: 1048576, messageBytes: 4194304, historyEvents: 200000, historyBytes: 1 << 28 },
      grpc: { host: "0.0.0.0", port: 8080 },
    }),
  ],
  ["GET", "session", () => SESSION],
  ["GET", "keys", ({ shop }) => keys(shop.born)],
  ["GET", "lock-outs", ({ shop }) => lockOuts(shop.born)],
  ["GET", "health", () => fakeHealth()],
  ["GET", "connect", ({ query }) => connect(query.get("hub") ?? "default", query.get("host") ?? "localhost")],
  ["GET", "overview", ({ shop, query }) => overview(shop, Number(query.get("minutes") ?? 15))],
  ["GET", "hubs", (): api.HubList => ({ dynamic: true, items: hubSummaries().map(asHub) })],
  [
    "GET",
    "hubs/([^/]+)/names",
    (): api.Names => ({
      orchestrations: [
        { name: "OrderFlow" },
        { name: "InvoiceRun", versions: ["2.4", "2.3"] },
        { name: "ProvisionTenant" },
      ],
      activities: [{ name: "ChargeCard" }],
      entities: [{ name: "counter" }, { name: "customer" }],
    }),
  ],
  ["GET", LIST, ({ shop, query }) => list(shop, query.get("q") ?? "")],
  ["GET", "hubs/[^/]+/breakdown", ({ shop, query }) => breakdown(shop, query.get("q") ?? "")],
  ["GET", "hubs/[^/]+/attention", ({ shop }) => attention(shop)],
  ["GET", ONE, ({ shop }, hub, id) => shop.one(hub, id)],
  ["GET", `${ONE}/why`, ({ shop }, _hub, id) => why(shop, id)],
  ["GET", `${ONE}/pending`, ({ shop }, _hub, id) => ({ asOf: iso(), items: shop.find(id).pending })],
  ["GET", `${ONE}/steps`, ({ shop }, _hub, id) => steps(id, shop.instances.get(id)?.events)],
  ["GET", `${ONE}/rewind-plan`, rewindPlan],
  ["GET", `${ONE}/comparison/([^/]+)`, ({ shop }, _hub, a, b) => compare(shop.find(a), shop.find(b))],
  ["GET", `${ONE}/history`, history],
  ["GET", `${ONE}/children`, ({ shop }, _hub, id) => ({ items: children(shop, id) })],
  ["POST", "hubs/[^/]+/batches", ({ shop, body }) => (body.dryRun ? plan(shop) : unanswered())],
  ["GET", "hubs/[^/]+/batches", ({ shop }) => ({ items: batches(shop.born) })],
  ["GET", "hubs/[^/]+/batches/(b[12])", ({ shop }, id) => batches(shop.born).find((job) => job.id === id)],
  ["GET", "hubs/[^/]+/batches/[^/]+/outcome", ({ shop }) => outcome(shop)],
  ["GET", "hubs/[^/]+/batches/[^/]+/failures", () => FAILURES],
  ["GET", "hubs/[^/]+/entities", ({ shop }) => ({ items: [...shop.entities.values()], next: "2" })],
  [
    "GET",
    "hubs/[^/]+/entities/([^/]+)",
    ({ shop }, id) => shop.entities.get(id) ?? missing(`There is no entity “${id}”.`),
  ],
  ["GET", "hubs/[^/]+/entities/([^/]+)/why", ({ shop }, id) => entityWhy(shop, id)],
  ["GET", "hubs/[^/]+/agents", () => ({ items: [] })],
  ["GET", "hubs/[^/]+/schedules", ({ shop }) => ({ items: [...shop.schedules.values()] })],
  ["GET", "hubs/[^/]+/schedules/weekday-sales", ({ shop }) => shop.schedules.get("weekday-sales")],
  [
    "GET",
    "hubs/[^/]+/queues",
    ({ shop }): api.Queues => ({ asOf: iso(), items: shop.queues, unreachablePartitions: [] }),
  ],
  [
    "GET",
    `${QUEUE}/series`,
    (): api.QueueSeries => ({ from: iso(), stepSeconds: 5, waiting: [3, 5], running: [2, null], perSecond: [1, 1] }),
  ],
  ["GET", `${QUEUE}/tenants`, tenants],
  ["GET", "hubs/[^/]+/workers", ({ shop }) => workers(shop)],
  [
    "GET",
    "hubs/[^/]+/versions",
    (): api.Versions => ({
      asOf: iso(),
      items: [],
      complete: true,
      unreachableNodes: [],
      summary: { versions: [], complete: true },
    }),
  ],
  ["GET", "hubs/[^/]+/backlog", ({ shop }) => backlog(shop)],
  ["GET", "backup", () => backup()],
  ["GET", "cluster", () => cluster()],
  ["POST", "cluster/partitions/([^/]+)/leader", ({ body }) => ({ node: body.node })],
  [
    "POST",
    "cluster/nodes/([^/]+)/state",
    () => refuse(409, "Three nodes hold every partition; with two, one more loss would stop the scheduler."),
  ],
  ["GET", "live", live],
];

export async function answer(shop: Shop, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const url = new URL(request.url ?? "/", "http://fake");
  const path = url.pathname.replace(/^\/api\/v1\//, "");
  try {
    const body = request.method === "GET" ? {} : await readBody(request);
    for (const [method, pattern, route] of ROUTES) {
      const found = method === request.method && new RegExp(`^${pattern}$`).exec(path);
      if (!found) continue;
      const result = await route(
        { shop, query: url.searchParams, body, response },
        ...found.slice(1).map(decodeURIComponent),
      );
      if (result !== undefined) send(response, 200, result);
      return;
    }
    unanswered();
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    send(response, error.status, { error: { code: error.code, message: error.message, ...error.extra } });
  }
}

function send(response: ServerResponse, status: number, body: unknown): void {
  response.writeHead(status, { "content-type": "application/json", "cache-control": "no-store" });
  response.end(JSON.stringify(body));
}

async function readBody(request: IncomingMessage): Promise<Body> {
  if (request.headers["content-type"] !== "application/json") refuse(415, "Send application/json.");
  let text = "";
  for await (const chunk of request) text += chunk;
  return JSON.parse(text) as Body;
}

function refuse(status: number, message: string): never {
  throw new Refused(status, "failed_precondition", message);
}

function missing(message: string): never {
  throw new Refused(404, "not_found", message);
}

function unanswered(): never {
  refuse(400, "the fake server has no response to this request; use a real server");
}

function history({ shop, query }: Call, _hub: string, id: string): api.History {
  const { events } = shop.find(id);
  const from = query.has("after") ? Number(query.get("after")) + 1 : Number(query.get("cursor") ?? 0);
  const to = from + Number(query.get("limit") ?? 500);
  return {
    executionId: shop.one("", id).executionId,
    items: events.slice(from, to),
    total: events.length,
    asOf: iso(),
    ...(to < events.length ? { next: String(to) } : {}),
  };
}

function why(shop: Shop, id: string): api.Why {
  const { row, why: known } = shop.find(id);
  if (known) return { asOf: iso(), ...known };
  const ended = row.completedAt !== undefined;
  const text = ended
    ? `It has ended: ${row.status}.`
    : row.status === "Pending"
      ? "It waits for a worker to run its first turn."
      : "A worker is running it.";
  return {
    asOf: iso(),
    summary: text,
    waiting: row.status === "Pending",
    severity: "ok",
    reasons: [{ kind: ended ? "ended" : "queued", severity: "ok", text }],
  };
}

function entityWhy(shop: Shop, id: string): api.Why {
  const holder = shop.entities.get(id)?.lockedBy;
  if (!holder) return { asOf: iso(), summary: "No operation is pending.", waiting: false, severity: "ok", reasons: [] };
  const text = `It is locked by ${holder}. Operations of others wait until the lock is released.`;
  return { asOf: iso(), ...waiting([{ kind: "lock-held", text, instanceId: holder }]) };
}

function children(shop: Shop, id: string): api.ChildRow[] {
  return shop.find(id).events.flatMap((event) => {
    if (event.type !== "SubOrchestrationCreated") return [];
    const row = shop.instances.get(event.instanceId)?.row;
    return [
      {
        instanceId: event.instanceId,
        taskId: event.eventId,
        name: event.name,
        ...(row ? { status: row.status, createdAt: row.createdAt, completedAt: row.completedAt } : {}),
        mayHaveChildren: row !== undefined,
      },
    ];
  });
}

function asHub(summary: api.HubSummary): api.Hub {
  return {
    ...summary,
    manageable: true,
    onCodeMismatch: "fail",
    retention: {
      description: "Ended instances are deleted after 30 days, failed ones after 90.",
      byStatus: {
        Completed: { seconds: 2592000, text: "30d" },
        Failed: { seconds: 7776000, text: "90d" },
        Terminated: { seconds: 2592000, text: "30d" },
      },
      origin: "retention in longhaul.toml",
    },
  };
}

/** Opens an event stream that reports no change. */
function live({ response }: Call): undefined {
  response.writeHead(200, { "content-type": "text/event-stream", "cache-control": "no-store" });
  const hello: api.LiveHello = { asOf: iso(), version: "0.1.0" };
  response.write(`event: hello\ndata: ${JSON.stringify(hello)}\n\n`);
}

function connect(hub: string, host: string): api.Connect {
  const endpoint = `http://${host}:8080`;
  const connectionString = `Endpoint=${endpoint};TaskHub=${hub};Authentication=None`;
  const snippet = (language: string, title: string, install: string, code: string) => ({
    language,
    title,
    install,
    code,
  });
  return {
    connectionString,
    endpoint,
    hub,
    snippets: [
      snippet(
        "dotnet",
        ".NET",
        "dotnet add package Microsoft.DurableTask.Worker.AzureManaged",
        `builder.Services.AddDurableTaskWorker(worker =>\n{\n    worker.AddTasks(tasks => tasks.AddOrchestrator<OrderFlow>());\n    worker.UseDurableTaskScheduler("${connectionString}");\n});`,
      ),
      snippet(
        "python",
        "Python",
        "pip install durabletask.azuremanaged",
        `with DurableTaskSchedulerWorker(host_address="${endpoint}", taskhub="${hub}",\n                                token_credential=None, secure_channel=False) as worker:\n    worker.add_orchestrator(order_flow)\n    worker.start()`,
      ),
      snippet(
        "javascript",
        "JavaScript",
        "npm install @microsoft/durabletask-js-azuremanaged",
        `const worker = createAzureManagedWorkerBuilder("${connectionString}").build();`,
      ),
      snippet("java", "Java", "", `DurableTaskSchedulerWorkerExtensions.createWorkerBuilder("${connectionString}");`),
      snippet("go", "Go", "go get github.com/microsoft/durabletask-go", `conn, err := grpc.NewClient("${host}:8080")`),
      snippet(
        "functions",
        "Azure Functions",
        "",
        `{ "extensions": { "durableTask": { "hubName": "${hub}", "storageProvider": { "type": "azureManaged", "connectionStringName": "DTS" } } } }`,
      ),
    ],
  };
}
