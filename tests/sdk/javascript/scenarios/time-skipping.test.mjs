// Orchestrations with realistic durations, on a server that skips time.

import assert from "node:assert/strict";
import { test } from "node:test";

import { useHub } from "../support/hub.mjs";
import { sdk } from "../support/sdk.mjs";

const { OrchestrationStatus, RetryPolicy, whenAny } = sdk;
const HOUR_S = 3600;

const now = (ctx) => ctx.currentUtcDateTime.getTime() / 1000;
const hoursSince = (ctx, began) => Math.floor((now(ctx) - began) / HOUR_S);

let attempts = 0;
async function flaky() {
  if (++attempts < 4) throw new Error("not yet");
  return "sent";
}

async function check() {
  return false;
}

async function* sleeper(ctx) {
  const began = now(ctx);
  yield ctx.createTimer(30 * 24 * HOUR_S);
  return ["awake", hoursSince(ctx, began)];
}

async function* approval(ctx) {
  const [began, event] = [now(ctx), ctx.waitForExternalEvent("approve")];
  const winner = yield whenAny([event, ctx.createTimer(48 * HOUR_S)]);
  return [winner === event ? "approved" : "escalated", hoursSince(ctx, began)];
}

async function* retrier(ctx) {
  const began = now(ctx);
  const retry = new RetryPolicy({
    maxNumberOfAttempts: 4, firstRetryIntervalInMilliseconds: HOUR_S * 1000, backoffCoefficient: 2,
    maxRetryIntervalInMilliseconds: 24 * HOUR_S * 1000,
  });
  const result = yield ctx.callActivity(flaky, undefined, { retry });
  return [result, hoursSince(ctx, began)];
}

async function* poller(ctx) {
  const began = now(ctx);
  let checks = 0;
  for (; now(ctx) < began + 24 * HOUR_S; checks++) {
    yield ctx.callActivity(check);
    yield ctx.createTimer(HOUR_S);
  }
  return [`${checks} checks`, hoursSince(ctx, began)];
}

async function* parent(ctx) {
  const began = now(ctx);
  const [result] = yield ctx.callSubOrchestrator(sleeper);
  return [result, hoursSince(ctx, began)];
}

const hub = useHub(
  { orchestrators: [sleeper, approval, retrier, poller, parent], activities: [flaky, check] }, { skipTime: true });

for (const [name, orchestrator, expected] of [
  ["a timer of 30 days", sleeper, ["awake", 720]],
  ["a timeout of 48 hours", approval, ["escalated", 48]],
  ["three retries", retrier, ["sent", 1 + 2 + 4]],
  ["a day of polling", poller, ["24 checks", 24]],
  ["a sleeping child", parent, ["awake", 720]],
]) {
  test(`time skipping: ${name}`, async () => assert.deepEqual(await hub.run(orchestrator), expected));
}

test("time skipping: an event beats its timeout", async () => {
  const id = await hub.start(approval);
  await hub.reaches(id, OrchestrationStatus.RUNNING);
  await hub.client.raiseOrchestrationEvent(id, "approve");
  assert.deepEqual(await hub.completed(id), ["approved", 0]);
});
