// Rewinds from the command line: of completed and terminated instances, and of those that rethrow a failure.

import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";

import { useHub } from "../support/hub.mjs";
import { sdk } from "../support/sdk.mjs";
import { runCommand } from "../support/server.mjs";

// The activities that have succeeded, and the payment that fails.
let effects;
let broken;
beforeEach(() => {
  effects = [];
  broken = undefined;
});

const pay = async (_, call) => {
  if (call === broken) throw new Error("the bank is closed");
  effects.push(`pay ${call}`);
};

const alert = async () => {
  effects.push("alert");
};

const payroll = async function* payroll(ctx) {
  try {
    for (const call of [1, 2, 3, 4]) yield ctx.callActivity(pay, call);
  } catch (error) {
    yield ctx.callActivity(alert);
    throw error;
  }
};

const approval = async function* approval(ctx) {
  yield ctx.callActivity(pay, 1);
  ctx.setCustomStatus("waiting");
  yield ctx.waitForExternalEvent("approval");
  yield ctx.callActivity(pay, 2);
};

const hub = useHub({ orchestrators: [payroll, approval], activities: [pay, alert] });

const longhaul = async (command) => (await runCommand(hub.address, ...command.split(" "))).stdout.replace(/\s+/g, " ");

test("a completed instance runs again from the third call of a loop", async () => {
  const id = await hub.start(payroll);
  await hub.completed(id);
  await longhaul(`instance rewind ${id} --reopen --from pay --call 3`);
  await hub.completed(id);
  assert.deepEqual(effects, ["pay 1", "pay 2", "pay 3", "pay 4", "pay 3", "pay 4"]);
});

test("a terminated instance continues where it stopped", async () => {
  const id = await hub.start(approval);
  await hub.says(id, "waiting");
  await hub.client.terminateOrchestration(id);
  await hub.reaches(id, sdk.OrchestrationStatus.TERMINATED);
  await longhaul(`instance rewind ${id} --reopen`);
  await hub.client.raiseOrchestrationEvent(id, "approval");
  await hub.completed(id);
  assert.deepEqual(effects, ["pay 1", "pay 2"]);
});

test("the advice repairs an instance that has rethrown a failure", async () => {
  broken = 3;
  const id = await hub.start(payroll);
  await hub.failed(id);
  broken = undefined;
  const why = await longhaul(`instance why ${id}`);
  const commands = Array.from(why.matchAll(/`longhaul ([^`]+)`/g), ([, command]) => command);
  // A plain rewind would run nothing, so it is not among the choices.
  assert.deepEqual(commands, ["--from pay --call 3", "--from pay"].map((it) => `instance rewind ${id} ${it} --hub default`), why);
  await longhaul(commands[0]);
  await hub.completed(id);
  assert.deepEqual(effects, ["pay 1", "pay 2", "alert", "pay 3", "pay 4"]);
});
