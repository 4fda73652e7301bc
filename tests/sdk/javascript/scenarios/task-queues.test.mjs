// Limits and timeouts that an operator sets on the server.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

import { useHub } from "../support/hub.mjs";
import { sdk } from "../support/sdk.mjs";
import { runCommand } from "../support/server.mjs";
import { Gate } from "../support/waiting.mjs";

const { RetryPolicy, whenAll } = sdk;
const hub = useHub();

const setQueue = (name, ...settings) => runCommand(hub.address, "queue", "set", name, ...settings);

test("workers together reach the concurrency of a task queue and never exceed it", async () => {
  const limit = 3;
  let running = 0;
  let full;
  // Returns how many ran when it began.
  const charge = async () => {
    const atOnce = ++running;
    if (atOnce === limit) full.open();
    await full.pass();
    // Leaves time for an activity beyond the limit to begin.
    await pause(50);
    running -= 1;
    return atOnce;
  };
  const refund = () => charge();
  const order = async function* order(ctx, { activity, tags }) {
    return yield whenAll(Array.from({ length: 9 }, () => ctx.callActivity(activity, undefined, { tags })));
  };
  const mostAtOnce = async (input, options) => {
    full = new Gate();
    const counts = await Promise.all([hub.run(order, input, options), hub.run(order, input, options)]);
    return Math.max(...counts.flat());
  };
  await hub.worker({ orchestrators: [order], activities: [charge, refund] });
  await hub.worker({ orchestrators: [order], activities: [charge, refund] });
  await setQueue("payments", "--activities", "charge", "--concurrency", `${limit}`);

  const tags = { DTS_TaskQueue: "payments" };
  assert.equal(await mostAtOnce({ activity: "charge" }), limit, "by name");
  assert.equal(await mostAtOnce({ activity: "refund", tags }), limit, "by the tag of the activity");
  assert.equal(await mostAtOnce({ activity: "refund" }, { tags }), limit, "by the tag of the start");
});

test("an activity that hangs fails by the timeout of its task queue, and is caught or retried", async () => {
  const hang = new Gate();
  const attempts = { careful: 0, persistent: 0 };
  const ship = async (_, caller) => {
    const attempt = ++attempts[caller];
    if (attempt === 1) await hang.pass();
    return `attempt ${attempt}`;
  };
  const careful = async function* careful(ctx) {
    try {
      return yield ctx.callActivity(ship, "careful");
    } catch (failure) {
      return failure.details.errorType;
    }
  };
  const persistent = async function* persistent(ctx) {
    const retry = new RetryPolicy({ maxNumberOfAttempts: 2, firstRetryIntervalInMilliseconds: 10 });
    return yield ctx.callActivity(ship, "persistent", { retry });
  };
  await hub.worker({ orchestrators: [careful, persistent], activities: [ship] });
  await setQueue("shipping", "--activities", "ship", "--timeout", "2s");

  const outputs = await Promise.all([hub.run(careful), hub.run(persistent)]).finally(hang.open);
  assert.deepEqual(outputs, ["Longhaul.ActivityTimeout", "attempt 2"]);
});
