// The worker in JavaScript. team.py describes its orchestrations, variables and files.

import { appendFileSync, existsSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { grpc, sdk } from "../../sdk/javascript/support/sdk.mjs";

const { ENDPOINT, FILES, GATE_SECONDS, LISTENS, TASKHUB, WORKER_ID } = process.env;
const { whenAll, whenAny } = sdk;
const HOUR_S = 3600;
const pauses = { firstRetryIntervalInMilliseconds: 1000 * HOUR_S, maxRetryIntervalInMilliseconds: 1000 * HOUR_S };
const retry = new sdk.RetryPolicy({ maxNumberOfAttempts: 3, ...pauses });

async function metadataGenerator() {
  const headers = new grpc.Metadata();
  headers.set("taskhub", TASKHUB);
  if (WORKER_ID) headers.set("workerid", WORKER_ID);
  return headers;
}
const connection = { hostAddress: new URL(ENDPOINT).host, metadataGenerator };
const client = new sdk.TaskHubGrpcClient(connection);

async function heartbeat(ctx, progress) {
  try {
    await client.raiseOrchestrationEvent(ctx.orchestrationId, "longhaul.heartbeat", { task: ctx.taskId, progress });
  } catch (error) {
    if (error.code === grpc.status.FAILED_PRECONDITION) throw error;
  }
}

async function* unlessCanceled(canceled, wait) {
  if ((yield whenAny([wait, canceled])) === canceled) throw new Error("canceled");
  return wait.getResult();
}

const note = (line) => appendFileSync(`${FILES}/journal`, `${line}\n`);

async function work(ctx, key) {
  note(`start ${key}`);
  try {
    for (const end = Date.now() + 1000 * GATE_SECONDS; ; await pause(100)) {
      if (key.endsWith("import")) await heartbeat(ctx, "row 7");
      if (!existsSync(`${FILES}/${key}.gate`) || Date.now() > end) break;
    }
    if (existsSync(`${FILES}/${key}.fault`)) throw new Error("unavailable");
  } finally {
    note(`end ${key}`);
  }
}

class Desk extends sdk.TaskEntity {
  work(key) {
    return work(null, key);
  }
  initializeState() {
    return 0;
  }
}

const call = (ctx, id, name, options) => ctx.callActivity("work", `${id}.${name}`, options);

async function* perform(ctx, id, step, canceled) {
  const [kind, name] = step.split(":");
  const desk = new sdk.EntityInstanceId("desk", id);
  if (kind === "act") yield call(ctx, id, name);
  if (kind === "retry") yield call(ctx, id, name, { retry });
  if (kind === "keep") yield call(ctx, id, name, { tags: { "longhaul.cancel": "never" } });
  if (kind === "fan") yield whenAll([1, 2].map((number) => call(ctx, id, `${name}-${number}`)));
  if (kind === "child") yield ctx.callSubOrchestrator("saga", `${id} act:train act:taxi`, { retry });
  if (kind === "entity") yield ctx.entities.callEntity(desk, "work", `${id}.${name}`);
  if (kind === "race") {
    const running = call(ctx, id, name);
    yield whenAny([running, ctx.createTimer(HOUR_S)]);
    running.getResult();
  }
  if (kind === "lock") {
    const lock = yield ctx.entities.lockEntities(desk);
    try {
      yield call(ctx, id, name);
    } finally {
      lock.release();
    }
  }
  if (kind === "timer" || kind === "event") {
    const wait = kind === "timer" ? ctx.createTimer(HOUR_S) : ctx.waitForExternalEvent(name);
    if (canceled) yield* unlessCanceled(canceled, wait);
    else yield wait;
  }
}

const saga = (listens) =>
  async function* (ctx, plan) {
    const canceled = listens && ctx.waitForExternalEvent("longhaul.cancel");
    const [id, ...steps] = plan.split(" ");
    const attempted = [];
    try {
      for (const step of steps) {
        attempted.push(step.split(":")[1]);
        yield* perform(ctx, id, step, canceled);
      }
    } catch (error) {
      for (const name of attempted.toReversed()) yield call(ctx, id, `undo-${name}`);
      throw error;
    }
  };

async function* tidy(ctx, plan) {
  const [id, ...steps] = plan.split(" ");
  try {
    for (const step of steps) yield* perform(ctx, id, step);
  } finally {
    yield call(ctx, id, "release");
  }
}

async function* careless(ctx, plan) {
  const [id, ...steps] = plan.split(" ");
  for (const step of steps) {
    try {
      yield* perform(ctx, id, step);
    } catch {
      // Goes on with the next step.
    }
  }
}

async function cancel(instance) {
  await client.raiseOrchestrationEvent(instance, "longhaul.cancel", "customer withdrew");
  await client.waitForOrchestrationCompletion(instance);
  const state = await client.getOrchestrationState(instance);
  console.log("got", sdk.OrchestrationStatus[state.runtimeStatus], state.serializedOutput);
  for await (const listed of client.getAllInstances()) {
    console.log("listed", listed.instanceId, sdk.OrchestrationStatus[listed.runtimeStatus]);
  }
  await client.stop();
}

async function serve() {
  const worker = new sdk.TaskHubGrpcWorker({ ...connection, shutdownTimeoutMs: 24 * 1000 * HOUR_S });
  for (const [name, code] of Object.entries({ saga: saga(LISTENS), listener: saga(true), tidy, careless })) {
    worker.addNamedOrchestrator(name, code);
  }
  worker.addNamedActivity("work", work);
  worker.addNamedEntity("desk", () => new Desk());
  process.once("SIGTERM", () => worker.stop().then(() => process.exit()));
  await worker.start();
  setInterval(() => {}, 1000);
}

await (process.argv[2] ? cancel(process.argv[2]) : serve());
