/** Tests the plan of a cancellation, and what each role is offered. real/cancellation.test.ts has the effects. */
import type { Page } from "playwright-core";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import type { CancelPlan, Orchestration, Reason, Session, Why, WorkerDetails } from "../../src/api/types";
import { workers } from "../fake/metrics";
import { iso } from "../fake/shop";
import { findings } from "../support/axe";
import { alter, openWorld, visit, type World } from "../support/browser";
import { misfits, resize } from "../support/layout";

const HUB = "/hubs/default";
const ORDER = `${HUB}/orchestrations/order-48213`;
let world: World;
beforeAll(async () => void (world = await openWorld()));
afterAll(() => world?.close());

type Rights = Pick<Session, "clusterRights" | "hubRights">;
const READER: Rights = { clusterRights: [], hubRights: [{ hubs: "*", rights: ["read"] }] };
const OPERATOR: Rights = { clusterRights: ["observe", "operate"], hubRights: [] };

async function open(rights?: Rights): Promise<Page> {
  const { page, close } = await visit(world.browser, world.server.url, "/connect");
  onTestFinished(close);
  if (rights) await alter<Session>(page, "session", (session) => void Object.assign(session, rights));
  return page;
}

test("the plan joins a fan-out, shows names as text, and is requested once", async () => {
  const page = await open();
  const resizes = Array.from(
    { length: 198 },
    () => ({ kind: "activity", name: "Resize", outcome: "dropped" }) as const,
  );
  const plan: CancelPlan = {
    instanceId: "order-48213",
    effect: "fails-calls",
    summary: "211 calls fail once they are no longer running, and then its code can clean up.",
    calls: [
      ...resizes,
      { kind: "activity", name: "<b>Refund</b>", outcome: "kept" },
      { kind: "sub-orchestration", name: "Ship", instanceId: "ship-".repeat(20), outcome: "canceled" },
    ],
    more: 12,
  };
  const sent: unknown[] = [];
  await page.route("**/cancel", (route) => {
    sent.push(route.request().postDataJSON());
    return route.fulfill({ json: plan });
  });
  await page.goto(`${ORDER}?action=cancel`);
  const dialog = page.getByRole("dialog");
  await dialog.getByText(plan.summary).waitFor();
  expect(await dialog.getByRole("listitem").allInnerTexts()).toEqual([
    "Resize × 198 activity, is not running, and fails right away",
    "<b>Refund</b> activity, runs and keeps its result",
    `Ship ${"ship-".repeat(20)} sub-orchestration, is canceled too`,
    "and 12 more",
  ]);
  expect(await dialog.getByLabel(/^Force/).count()).toBe(0);
  expect(await findings(page)).toEqual([]);
  await resize(page, 390);
  expect(await misfits(page)).toEqual([]);
  await dialog.getByLabel("Reason").fill("withdrawn");
  await dialog.getByRole("button", { name: "Cancel orchestration" }).click();
  await dialog.waitFor({ state: "detached" });
  expect(sent).toEqual([{ force: false, dryRun: true }, { reason: "withdrawn" }]);
});

test("a cancellation whose plan is refused cannot be sent", async () => {
  const page = await open();
  const error = { code: "failed_precondition", message: "it has already finished" };
  await page.route("**/cancel", (route) => route.fulfill({ status: 409, json: { error } }));
  await page.goto(`${ORDER}?action=cancel`);
  await page.getByRole("dialog").getByRole("alert").getByText("already finished").waitFor();
  expect(await page.getByRole("button", { name: "Cancel orchestration" }).isDisabled()).toBe(true);
});

test.for([
  ["an admin", undefined, ["Resume…", "Retry…"], ["Release…"]],
  ["a reader", READER, [], []],
  ["an operator", OPERATOR, [], ["Release…"]],
] as const)("%s is offered only the permitted ways out", async ([, rights, ofInstance, ofWorker]) => {
  const page = await open(rights);
  const text = "Its code did not react, so it gets no further turns.";
  const reason: Reason = { kind: "canceled", severity: "attention", name: "OrderFlow", text };
  await alter<Why>(page, `${ORDER.slice(1)}/why`, (why) => {
    Object.assign(why, { summary: text, summaryParts: undefined, severity: "attention", reasons: [reason] });
  });
  await alter<Orchestration>(page, ORDER.slice(1), (it) => void (it.cancellation = { state: "ignored", at: iso() }));
  await page.goto(ORDER);
  const verdict = page.getByRole("region", { name: "Why it is waiting" });
  await verdict.getByRole("heading", { name: "The cancellation of OrderFlow needs attention" }).waitFor();
  expect(await verdict.getByRole("button").allInnerTexts()).toEqual(ofInstance);

  const worker = { ...workers(world.server.shop).items[0]!, id: "frozen" };
  const details: WorkerDetails = { asOf: iso(), streams: [worker], running: [] };
  await page.route(`**/api/v1${HUB}/workers/frozen`, (route) => route.fulfill({ json: details }));
  await page.goto(`${HUB}/workers/frozen`);
  await page.getByText("This worker is idle.").waitFor();
  expect(await page.getByRole("button", { name: "Release" }).allInnerTexts()).toEqual(ofWorker);
});
