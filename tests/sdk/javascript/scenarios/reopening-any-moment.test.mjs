// An instance that is terminated at a random moment, and then reopened, does the same as one that was left alone.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";

import { Counter } from "../support/entities.mjs";
import { useHub } from "../support/hub.mjs";
import { sdk } from "../support/sdk.mjs";
import { runCommand } from "../support/server.mjs";

const SEED = 17;
const ORDERS = 24;
// The number of parallel activities in each stage of an order.
const STAGES = { signal: 1, call: 3, child: 1, inChild: 2, lock: 1, locked: 1, timer: 1, renew: 1 };

let draws = 0;
/** Returns the next number between 0 and 1 that follows from the seed. */
const random = () => createHash("sha256").update(`${SEED} ${draws++}`).digest().readUInt32BE() / 2 ** 32;
const below = (count) => Math.floor(random() * count);

// The activities that have run, by order.
const effects = {};
const step = async (_, [id, name]) => {
  (effects[id] ??= []).push(name);
  return name;
};
const held = (ctx, input) => step(ctx, input);

/** Starts the activities of a stage. The scenario itself completes those of the stage in which it terminates the order. */
const stage = (ctx, job, name) => sdk.whenAll(Array.from({ length: STAGES[name] }, (_, call) =>
  ctx.callActivity(job.held === name ? held : step, [job.id, `${name} ${call}`])));

const counterOf = (job) => new sdk.EntityInstanceId(Counter.name, job.id);

const parcel = async function* parcel(ctx, job) {
  return [yield stage(ctx, job, "inChild"), yield ctx.entities.callEntity(counterOf(job), "add", 100)];
};

const order = async function* order(ctx, job) {
  const counter = counterOf(job);
  if (job.done) return [...job.done, yield ctx.entities.callEntity(counter, "add", 0)];
  const done = [yield stage(ctx, job, "signal")];
  ctx.entities.signalEntity(counter, "add", 1);
  done.push(yield stage(ctx, job, "call"), yield ctx.entities.callEntity(counter, "add", 10));
  done.push(yield stage(ctx, job, "child"), yield ctx.callSubOrchestrator(parcel, job));
  done.push(yield stage(ctx, job, "lock"));
  const lock = yield ctx.entities.lockEntities(counter);
  done.push(yield stage(ctx, job, "locked"), yield ctx.entities.callEntity(counter, "add", 1000));
  lock.release();
  done.push(yield stage(ctx, job, "timer"));
  yield ctx.createTimer(0.01);
  done.push(yield stage(ctx, job, "renew"));
  ctx.continueAsNew({ ...job, done });
};

const hub = useHub({ activities: [step], entities: [Counter] });

test("a reopened order has the result and the effects of an undisturbed one", async () => {
  const names = Object.keys(STAGES);
  const jobs = Array.from({ length: ORDERS }, (_, number) => ({ id: `order-${number}`, held: names[below(names.length)] }));
  const orchestrators = { orchestrators: [order, parcel], workItemFilters: "auto" };
  const worker = await hub.worker(orchestrators);
  const carrier = await hub.rawWorker({ activities: [held.name] });
  for (const job of jobs) await hub.start(order, job, { instanceId: job.id });
  const expected = await hub.run(order, { id: "undisturbed" });
  const running = [];
  while (running.length < jobs.reduce((sum, job) => sum + STAGES[job.held], 0)) {
    const activity = await carrier.activity();
    running.push({ activity, input: JSON.parse(activity.request.getInput().getValue()) });
  }

  // Without a worker, everything that happens next ends up in the last turn, in a random order.
  await hub.stopWorker(worker);
  for (const { id } of jobs) {
    const news = running
      .filter(({ input }) => input[0] === id && random() < 0.85)
      .map(({ activity, input }) => async () => carrier.answerActivity(activity, await step(undefined, input)));
    const options = sdk.terminateOptions({ recursive: random() < 0.5 });
    news.splice(below(news.length + 1), 0, () => hub.client.terminateOrchestration(id, options));
    for (const happen of news) await happen();
  }
  await hub.worker(orchestrators);
  for (const { id } of jobs) await hub.reaches(id, sdk.OrchestrationStatus.TERMINATED);
  carrier.drop();

  await hub.worker({ activities: [held], workItemFilters: "auto" });
  await runCommand(hub.address, "batch", "create", "--op=rewind", "--reopen", "-q", "status:terminated root:true", "--yes", "--wait");
  for (const job of jobs) {
    assert.deepEqual(await hub.completed(job.id), expected, JSON.stringify(job));
    assert.deepEqual(effects[job.id].toSorted(), effects.undisturbed.toSorted(), JSON.stringify(job));
  }
});
