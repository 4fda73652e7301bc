/** Cancels instances, and frees activities from a hung worker, with a real server and worker. */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import type { Orchestration, Pending, Queue, Workers } from "../../src/api/types";
import { follow, visit } from "../support/browser";
import { expectUsable, resize } from "../support/layout";
import { startWorker } from "../support/longhaul";
import { openReal, type RealWorld } from "../support/real";

const ONCE = { retry: 0, timeout: 300_000 };
const HUB = "/hubs/default";
const LIST = `${HUB}/orchestrations`;

let world: RealWorld;
let stopWorker: () => Promise<void>;
beforeAll(async () => {
  world = await openReal(null);
  stopWorker = await startWorker(world.server.endpoint, [], "", "cancellation.py");
}, 300_000);
afterAll(async () => {
  await stopWorker?.();
  await world?.close();
});

const instance = (id: string) => world.ask<Orchestration>(`orchestrations/${id}`);
const reachesState = (id: string, state: string | undefined) =>
  expect.poll(async () => (await instance(id)).cancellation?.state).toBe(state);

/** Starts an instance, and waits until a worker has `activity`, if one is given. */
async function start(instanceId: string, name: string, activity?: string) {
  await world.ask("orchestrations", { name, instanceId });
  await world.reaches(instanceId, "Running");
  if (activity === undefined) return;
  await expect
    .poll(async () => (await world.ask<Pending>(`orchestrations/${instanceId}/pending`)).items)
    .toContainEqual(expect.objectContaining({ name: activity, state: "at-worker" }));
}

async function open(address: string) {
  const { page, complaints, close } = await visit(world.browser, world.server.url, address);
  onTestFinished(async () => {
    await close();
    expect(complaints).toEqual([]);
  });
  const dialog = page.getByRole("dialog");
  return {
    page,
    dialog,
    verdict: page.getByRole("region", { name: "Why it is waiting" }),
    click: (name: string) => page.getByRole("button", { name, exact: true }).click(),
    async submit() {
      await dialog.locator("[type=submit]").click();
      await dialog.waitFor({ state: "detached" });
    },
    async check(shows: string) {
      await expectUsable(page, shows);
      await page.emulateMedia({ colorScheme: "light" });
      await resize(page, 1440);
    },
  };
}

test("a long activity shows its progress, is canceled, and is cleaned up", ONCE, async () => {
  await start("import-1", "importing", "import_rows");
  const { page, dialog, click, submit, check } = await open(`${LIST}/import-1`);
  await page.getByRole("button", { name: /import_rows.*row 4,000/ }).click();
  const progress = page.getByRole("region", { name: "Progress" });
  await progress.getByText("row 4,000 of 90,000").waitFor();
  await progress.getByText("Last heartbeat").locator("time").waitFor();
  await check("Redeliver…");

  await click("Cancel…");
  await dialog.getByRole("listitem").getByText("fails after it has returned").waitFor();
  await dialog.getByLabel("Reason").fill("wrong file");
  await dialog.getByText("longhaul instance cancel import-1 --hub=default --reason='wrong file'").waitFor();
  await submit();
  await page.getByText("Terminated, canceled").waitFor();
  await page.getByRole("region", { name: "Why it ended" }).getByText("wrong file").waitFor();
  await page.getByRole("button", { name: /clean_up/ }).waitFor();

  await follow(page, `${LIST}?q=canceled:true`);
  await page.getByRole("row", { name: /Terminated\s*, canceled import-1/ }).waitFor();
  await check("import-1");
});

test("an ignored cancellation is offered again, and then withdrawn", ONCE, async () => {
  await start("approval-1", "approval");
  const { page, dialog, verdict, click, submit, check } = await open(`${LIST}/approval-1?action=cancel`);
  await dialog.locator(".warning").getByText("waiting only for timers and events").waitFor();
  await submit();
  await verdict.getByText("Its code did not react").waitFor();
  await check("Retry…");

  await click("Retry…");
  await dialog.getByText("receives the event longhaul.cancel again").waitFor();
  await submit();
  await reachesState("approval-1", "ignored");

  await click("Resume…");
  await dialog.getByRole("heading", { name: "Withdraw the cancellation" }).waitFor();
  await submit();
  await reachesState("approval-1", undefined);
  await world.ask("orchestrations/approval-1/raise-event", { name: "approved" });
  await page.locator(".pill").getByText("Completed", { exact: true }).waitFor();
});

test("a deferred cancellation takes effect only with force", ONCE, async () => {
  await start("refund-1", "compensating", "import_rows");
  const { dialog, click, submit } = await open(`${LIST}/refund-1?action=cancel`);
  await dialog.locator(".warning").getByText("may be compensating").waitFor();
  await dialog.getByText("runs and keeps its result").waitFor();
  await dialog.getByLabel(/^Force/).check();
  await dialog.getByText("fails after it has returned").waitFor();
  await dialog.getByLabel(/^Force/).uncheck();
  await submit();
  await reachesState("refund-1", "deferred");

  await click("Force…");
  await dialog.getByText("It has already been canceled.").waitFor();
  expect(await dialog.locator("[type=submit]").isDisabled()).toBe(true);
  await dialog.getByLabel(/^Force/).check();
  await submit();
  await world.reaches("refund-1", "Terminated");
});

test("a batch job takes deferred cancellations only with force", ONCE, async () => {
  const ids = ["refund-2", "refund-3"];
  for (const id of ids) {
    await start(id, "compensating", "import_rows");
    await world.ask(`orchestrations/${id}/cancel`, {});
  }
  const { page, dialog, click, submit } = await open(`${LIST}?q=attention:cancel-deferred`);
  for (const id of ids) await page.getByRole("row", { name: new RegExp(`${id}.*is deferred`) }).waitFor();
  await click("Cancel all matches…");
  await dialog.getByText("0 of 2 will be changed").waitFor();
  await dialog.getByLabel(/^Force/).check();
  await dialog.getByText("2 of 2 will be changed").waitFor();
  await dialog.getByLabel("Type “default” to confirm").fill("default");
  await submit();
  await page.getByText("Of 2: 2 terminated.").waitFor();
});

test("a task queue gets a heartbeat timeout, and is uncancelable until that is turned off", ONCE, async () => {
  await world.ask("queues/refunds", { activities: ["Refund"] });
  const settings = async () => (await world.ask<Queue>("queues/refunds")).settings;
  const { page, dialog, click, submit } = await open(`${HUB}/queues/refunds`);
  await click("Edit");
  await dialog.getByLabel("Heartbeat timeout").fill("1m");
  await dialog.getByLabel("Uncancelable").check();
  await dialog.getByText("--heartbeat-timeout=1m --uncancelable=true").waitFor();
  await submit();
  await page.getByRole("term").getByText("Uncancelable").waitFor();
  expect(await settings()).toEqual({ activities: ["Refund"], heartbeatTimeout: "1m", uncancelable: true });
  await click("Edit");
  await dialog.getByLabel("Uncancelable").uncheck();
  await submit();
  expect(await settings()).toEqual({ activities: ["Refund"], heartbeatTimeout: "1m" });
});

// This test is last, because it leaves the worker released.
test("a hung activity is redelivered and occupies its slot, and its worker is released", ONCE, async () => {
  await start("hung-1", "hanging", "hang_once");
  const { page, dialog, click, submit, check } = await open(`${LIST}/hung-1`);
  await page.getByRole("button", { name: /hang_once/ }).click();
  await page.getByText("No heartbeat has arrived.").waitFor();
  await click("Redeliver…");
  await dialog.getByText(/instance retry hung-1 --hub=default --force --task=\d+/).waitFor();
  await submit();
  await world.reaches("hung-1", "Completed");

  await follow(page, `${HUB}/workers`);
  await page
    .getByRole("row", { name: /1 occupied/ })
    .getByRole("link")
    .click();
  await page.getByRole("region", { name: "Occupied slots" }).getByRole("link", { name: "hung-1" }).waitFor();
  await check("Release…");
  await click("Release…");
  await submit();
  await page.getByText("This worker was released.").waitFor();
  expect((await world.ask<Workers>("workers")).items).toMatchObject([{ released: true }]);
});
