// A task hub holds the work that a bad deployment cannot run, and the work continues after the rollback.

import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";

import { Journal } from "../support/entities.mjs";
import { useHub } from "../support/hub.mjs";
import { sdk } from "../support/sdk.mjs";
import { runCommand } from "../support/server.mjs";
import { settles } from "../support/waiting.mjs";

const { EntityInstanceId, OrchestrationStatus, VersionFailureStrategy, VersionMatchStrategy } = sdk;
const hub = useHub();

// The bad builds, each with a part of the error that the SDK reports for it.
const ERRORS = {
  "swapped steps": "A previous execution called callActivity with name='reserve'",
  "an inserted timer": "instead trying to call createTimer",
  "a removed step": "A previous execution called callActivity with ID=2",
  "an early return": "instead trying to call completeOrchestration",
  "an exception in replay": "the reservation has no warehouse",
  "no orchestrator": "Orchestrator 'order' does not exist",
  "no activity": "Activity function 'ship' is not registered",
  "no entity": "No entity task named 'journal' was found",
};
// With these builds, the orchestrator runs and only one of its steps is held.
const MISSING_STEPS = ["no activity", "no entity"];
const STEPS = ["reserve", "charge", "ship"];
const RESULT = ["reserve", "charge", "address", "ship", 1, "receipt"];

/** The activities that have run in this scenario, as "instance name". */
let runs;

const longhaul = async (...command) => (await runCommand(hub.address, ...command)).stdout;

beforeEach(async () => {
  runs = [];
  await longhaul("hub", "set", "default", "--on-code-mismatch", "hold");
});

const activity = (name) => Object.defineProperty((ctx) => {
  runs.push(`${ctx.orchestrationId} ${name}`);
  return name;
}, "name", { value: name });

async function* checkout(ctx) {
  try {
    return yield ctx.callSubOrchestrator("order", undefined, { instanceId: `${ctx.instanceId}.order` });
  } catch {
    return yield ctx.callActivity("refund");
  }
}

/** Starts a worker with these changes to the good build. */
function deploy(changes = [], options = {}) {
  const has = (change) => changes.includes(change);
  async function* order(ctx) {
    if (has("an inserted timer")) yield ctx.createTimer(0);
    const [first, second] = has("swapped steps") ? ["charge", "reserve"] : ["reserve", "charge"];
    const results = [yield ctx.callActivity(first)];
    if (has("an exception in replay")) throw new Error("the reservation has no warehouse");
    if (has("an early return")) return results;
    if (!has("a removed step")) results.push(yield ctx.callActivity(second));
    ctx.setCustomStatus("waiting");
    results.push(yield ctx.waitForExternalEvent("address"));
    results.push(yield ctx.callActivity("ship"));
    results.push(yield ctx.entities.callEntity(new EntityInstanceId("Journal", ctx.instanceId), "append", "shipped"));
    results.push(yield ctx.waitForExternalEvent("receipt"));
    return results;
  }
  return hub.worker({
    orchestrators: has("no orchestrator") ? [checkout] : [checkout, order],
    activities: [...STEPS, "refund"].filter((name) => name !== "ship" || !has("no activity")).map(activity),
    entities: has("no entity") ? [] : [Journal],
    ...options,
  });
}

/** Runs orders on the good build until they wait for their first event, and stops that build. The last one is a child. */
async function openOrders(count) {
  const good = await deploy();
  const parent = await hub.start(checkout);
  const orders = await Promise.all(Array.from({ length: count - 1 }, () => hub.start("order")));
  orders.push(`${parent}.order`);
  await Promise.all(orders.map((id) => hub.says(id, "waiting")));
  await hub.stopWorker(good);
  return { parent, orders };
}

const send = (event, orders) => Promise.all(orders.map((id) => hub.client.raiseOrchestrationEvent(id, event, event)));

/** Waits until all of these instances are listed as held. */
function held(orders) {
  return settles(async () => {
    const listed = await longhaul("instance", "list", "-q", "attention:held", "-o", "name");
    return orders.filter((id) => listed.split("\n").includes(id));
  }, orders);
}

/** Requires the result of the good build, and that each step has run once and nothing else has. */
async function finish(parent, orders) {
  for (const id of [...orders, parent]) assert.deepEqual(await hub.completed(id), RESULT);
  assert.deepEqual(runs.toSorted(), orders.flatMap((id) => STEPS.map((step) => `${id} ${step}`)).toSorted());
}

for (const [change, error] of Object.entries(ERRORS)) {
  test(`a rollback repairs a deployment with ${change}`, async () => {
    const { parent, orders } = await openOrders(2);
    const histories = () => Promise.all(orders.map((id) => hub.history(id)));
    const before = await histories();
    const bad = await deploy([change]);
    await send("address", orders);
    await held(orders);
    await send("receipt", orders);

    for (const id of orders) {
      // If only a step is held, the event starts a turn, which comes first in the explanation while it runs.
      await settles(async () => {
        const why = (await longhaul("instance", "why", id)).replace(/\s+/g, " ");
        return (/held/i.test(why) && why.includes(error)) || why;
      }, true);
      assert.equal((await hub.state(id)).runtimeStatus, OrchestrationStatus.RUNNING);
    }
    if (!MISSING_STEPS.includes(change)) assert.deepEqual(await histories(), before);

    await hub.stopWorker(bad);
    await deploy();
    await finish(parent, orders);
  });
}

test("a good build finishes everything beside a bad one", async () => {
  const { parent, orders } = await openOrders(12);
  await deploy(["swapped steps", "no activity", "no entity"]);
  await send("address", orders.slice(0, 1));
  await held(orders.slice(0, 1));
  await deploy();
  await send("address", orders.slice(1));
  await send("receipt", orders);
  await finish(parent, orders);
});

test("ordinary failures and errors that resemble a mismatch are not held", async () => {
  const replayError = "A previous execution called callActivity with ID=1 but the current execution doesn't have this action";
  const errors = [
    ["RangeError", "out of stock"],
    ["Error", replayError],
    ["Error", "Orchestrator 'fails' does not exist."],
    ["Error", "Activity function 'reject' is not registered."],
    ["NonDeterminismError", "the stock count has changed"],
    ["OrchestratorNotRegisteredError", "Orchestrator 'other' does not exist."],
    ["ActivityNotRegisteredError", "Activity function 'other' is not registered."],
  ];
  const reject = (_, [name, message]) => {
    throw Object.assign(new Error(message), { name });
  };
  async function* fails(ctx, error) {
    yield ctx.callActivity("reserve");
    reject(ctx, error);
  }
  async function* rethrows(ctx, error) {
    yield ctx.callActivity(reject, error);
  }
  async function* misspells(ctx) {
    yield ctx.entities.callEntity(new EntityInstanceId("Journal", ctx.instanceId), "apend");
  }
  await hub.worker({
    orchestrators: [fails, rethrows, misspells], activities: [activity("reserve"), reject], entities: [Journal],
  });
  const failsWith = async (orchestrator, input, text) => {
    const { message } = await hub.failed(await hub.start(orchestrator, input));
    assert.ok(message.includes(text), message);
  };
  for (const error of errors) await failsWith(fails, error, error[1]);
  // Only an orchestrator can report the last of these mismatches.
  for (const error of [...errors, ["NonDeterminismError", replayError]]) await failsWith(rethrows, error, error[1]);
  await failsWith(misspells, undefined, "apend");
});

test("a worker that is set to fail other versions fails them instead of having them held", async () => {
  const versioning = { version: "2.0", matchStrategy: VersionMatchStrategy.Strict, failureStrategy: VersionFailureStrategy.Fail };
  const good = await deploy();
  const id = await hub.start("order", undefined, { version: "1.0" });
  await hub.says(id, "waiting");
  await hub.stopWorker(good);
  await deploy([], { versioning });
  await send("address", [id]);
  assert.equal((await hub.failed(id)).errorType, "VersionMismatch");
});
