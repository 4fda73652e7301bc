// An app on the library for Node.js. It answers the lines that Support/LanguageWorker.cs describes.
"use strict";

const { createInterface } = require("node:readline");
const { InvocationContext } = require("@azure/functions");
const { EntityId } = require("durable-functions");
// `app.orchestration` and `app.entity` make their handlers with these two, and hand them to the host alone.
const { createEntityFunction, createOrchestrator } = require("durable-functions/lib/src/util/testingUtils");

/** @typedef {import("durable-functions").OrchestrationContext} OrchestrationContext */

/** @param {OrchestrationContext} context */
function* sleep({ df }) {
  const replayed = df.isReplaying;
  const end = new Date(df.currentUtcDateTime.getTime() + 50);
  yield df.createTimer(end);
  return { early: df.currentUtcDateTime < end, replaying: [replayed, df.isReplaying] };
}

/** @param {OrchestrationContext} context */
function* approval({ df }) {
  const timeout = df.createTimer(new Date(df.getInput().deadline * 1000));
  const approved = df.waitForExternalEvent("approved");
  df.setCustomStatus("waiting");
  if ((yield df.Task.any([timeout, approved])) === timeout) {
    return "too late";
  }
  timeout.cancel();
  return `approved by ${approved.result}`;
}

/** @param {OrchestrationContext} context */
function* twoTimers({ df }) {
  const never = df.createTimer(new Date("9999-12-31T00:00:00Z"));
  yield df.Task.any([never, df.createTimer(df.currentUtcDateTime)]);
  df.setCustomStatus("waiting");
  const approver = yield df.waitForExternalEvent("approved");
  never.cancel();
  return `approved by ${approver}`;
}

/** @param {OrchestrationContext} context */
function* count({ df }) {
  const entity = new EntityId("counter", df.instanceId);
  for (const amount of [1, 2, 3]) {
    df.signalEntity(entity, "add", amount);
  }
  return yield df.callEntity(entity, "get");
}

/** @param {import("durable-functions").EntityContext<number>} context */
function counter({ df }) {
  const value = df.getState(() => 0);
  switch (df.operationName) {
    case "add":
      return df.setState(value + df.getInput());
    case "get":
      return df.return(value);
    case "delete":
      return df.destructOnExit();
    default:
      throw new Error(`a counter cannot ${df.operationName}`);
  }
}

const functions = {
  Sleep: createOrchestrator(sleep),
  Approval: createOrchestrator(approval),
  TwoTimers: createOrchestrator(twoTimers),
  Count: createOrchestrator(count),
  Counter: createEntityFunction(counter),
};

async function main() {
  for await (const line of createInterface({ input: process.stdin })) {
    const call = JSON.parse(line);
    const answer = await functions[call.function](JSON.parse(call.trigger), new InvocationContext()).then(
      (result) => ({ result }),
      (error) => ({ error: error.message }),
    );
    console.log(JSON.stringify(answer));
  }
}

main();
