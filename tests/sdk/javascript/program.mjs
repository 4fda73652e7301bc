// A program that uses the SDK until it gets SIGTERM, whatever becomes of the nodes behind its addresses:
//
//     program.sh ID ADDRESS...
//
// Each address gets a client with a few users, and a worker. `cargo xtask chaos --sdk javascript` runs it, and reads on its
// standard output what came of each call:
//
//     {"call":"start"}                     it went well
//     {"call":"start","error":"..."}       this is what the caller had to see
//     {"call":"wait","wrong":"..."}        the answer is not what it must be
//
// After SIGTERM nothing new begins; what was begun comes to its end, and then the program, with status 0.

import { setTimeout as pause } from "node:timers/promises";

import { newClient, startWorker } from "./support/connection.mjs";
import { sdk } from "./support/sdk.mjs";

const USERS_EACH = 3;
const WAITS_S = 60;
const RETRY_MS = 100;
// After SIGTERM there are no more faults. An instance for which a wait fails this much later counts as stalled.
const OVERDUE_AFTER_MS = 20_000;

const [program, ...addresses] = process.argv.slice(2);
let ending = false;
let overdueAt = Infinity;
process.once("SIGTERM", () => {
  ending = true;
  overdueAt = Date.now() + OVERDUE_AFTER_MS;
});

const tell = (line) => process.stdout.write(`${JSON.stringify(line)}\n`);

/** Makes a call and tells what came of it; without an answer there is nothing to return. */
async function call(name, make) {
  try {
    const answer = await make();
    tell({ call: name });
    return { answer };
  } catch (error) {
    tell({ call: name, error: `${error?.name}: ${error?.message}` });
    return undefined;
  }
}

const javascriptDouble = async (_, number) => number * 2;

const javascriptErrand = async function* javascriptErrand(ctx, number) {
  const doubled = yield ctx.callActivity(javascriptDouble, number);
  yield ctx.createTimer(0.05);
  const added = yield ctx.waitForExternalEvent("add");
  return yield ctx.callActivity(javascriptDouble, doubled + added);
};

class JavascriptTotal extends sdk.TaskEntity {
  initializeState() {
    return 0;
  }

  add(amount) {
    this.state += amount;
  }
}

/** Runs one errand after the other, and keeps a total of them. */
async function use(client, user) {
  const total = new sdk.EntityInstanceId(JavascriptTotal.name, user);
  let [added, inDoubt] = [0, 0];
  for (let turn = 1; !ending; turn += 1) {
    await errand(client, `${user}-${turn}`, turn);
    if (await call("signal", () => client.signalEntity(total, "add", 1))) added += 1;
    else inDoubt += 1;
  }
  await settles(client, total, added, added + inDoubt);
}

async function errand(client, instanceId, number) {
  if (!await call("start", () => client.scheduleNewOrchestration(javascriptErrand, number, { instanceId }))) return;
  const read = await call("read", () => client.getOrchestrationState(instanceId, true));
  if (read && !read.answer) tell({ call: "read", wrong: `${instanceId} was started and is not there` });
  // Without the event there would be no end to wait for.
  while (!await call("raise", () => client.raiseOrchestrationEvent(instanceId, "add", 1))) await pause(RETRY_MS);
  let waited;
  while (!(waited = await call("wait", () => client.waitForOrchestrationCompletion(instanceId, true, WAITS_S)))) {
    if (Date.now() > overdueAt) {
      tell({ call: "wait", wrong: `${instanceId} has not ended` });
      return;
    }
    await pause(RETRY_MS);
  }
  const { runtimeStatus, serializedOutput } = waited.answer ?? {};
  const expected = JSON.stringify((number * 2 + 1) * 2);
  if (runtimeStatus !== sdk.OrchestrationStatus.COMPLETED || serializedOutput !== expected) {
    const status = sdk.OrchestrationStatus[runtimeStatus];
    tell({ call: "wait", wrong: `${instanceId} is ${status} with ${serializedOutput} instead of ${expected}` });
  }
}

/** An acknowledged signal is applied once, soon; one in doubt may be. */
async function settles(client, entity, least, most) {
  const deadline = Date.now() + WAITS_S * 1000;
  for (;;) {
    const read = await call("read entity", () => client.getEntity(entity));
    const state = read?.answer?.state ?? 0;
    if (read && state >= least && state <= most) return;
    if (state > most || Date.now() > deadline) {
      tell({ call: "read entity", wrong: `${entity} is ${state} instead of ${least} to ${most}` });
      return;
    }
    await pause(RETRY_MS);
  }
}

const workers = await Promise.all(addresses.map((address) => startWorker(address, {
  orchestrators: [javascriptErrand], activities: [javascriptDouble], entities: [JavascriptTotal], workItemFilters: "auto",
})));
const clients = addresses.map(newClient);
await Promise.all(clients.flatMap((client, nth) =>
  Array.from({ length: USERS_EACH }, (_, user) => use(client, `${program}-${nth}${user}`))));
await Promise.all([...workers, ...clients].map((side) => side.stop()));
// The SDK's timers for waits that are over would keep the process for their full length.
process.exit(0);
