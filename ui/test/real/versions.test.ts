/** Follows deployments with a real server: a version loses its worker and drains, and changed code fails an instance. */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { follow, visit } from "../support/browser";
import { expectUsable, resize } from "../support/layout";
import { startWorker } from "../support/longhaul";
import { openReal, type RealWorld } from "../support/real";

let world: RealWorld;
beforeAll(async () => {
  world = await openReal(null);
}, 300_000);
afterAll(() => world?.close());

async function deploy(version: string, firstStep = "reserve") {
  const stop = await startWorker(world.server.endpoint, [version, firstStep], "", "deployment.py");
  onTestFinished(stop);
  return stop;
}

async function order(instanceId: string, version: string) {
  await world.ask("orchestrations", { name: "order", instanceId, version });
  await expect.poll(() => world.ask(`orchestrations/${instanceId}`)).toHaveProperty("customStatus");
}

const pay = (id: string) => world.ask(`orchestrations/${id}/raise-event`, { name: "paid" });

test(
  "a version without a worker is seen on the overview, its page and its instances, and drains",
  { retry: 0, timeout: 300_000 },
  async () => {
    const [stopOld] = await Promise.all([deploy("1.0"), deploy("2.0")]);
    await Promise.all([order("old-1", "1.0"), order("old-2", "1.0"), order("new-1", "2.0")]);
    await stopOld();

    const { page, complaints, close } = await visit(world.browser, world.server.url, "/");
    const rows = (name: string) => page.getByRole("region", { name, exact: true }).locator("tbody tr");
    const check = async (shows: string) => {
      await expectUsable(page, shows);
      await page.emulateMedia({ colorScheme: "light" });
      await resize(page, 1440);
    };
    await expect
      .poll(() => rows("Orchestrations by name").innerText())
      .toMatch(/1\.0\s+No worker\s+for 2\s+2\.0\s+1 worker\s+for 1/);
    await check("No worker");

    await page.getByRole("link", { name: "Versions", exact: true }).click();
    const old = rows("Versions").filter({ has: page.getByText("1.0", { exact: true }) });
    await old.getByText("No worker").waitFor();
    await check("Active");
    await old.getByRole("link", { name: "2", exact: true }).first().click();
    await expect.poll(() => rows("Orchestrations").locator(".version").allInnerTexts()).toEqual(["1.0", "1.0"]);
    await page.getByRole("link", { name: "old-1" }).click();
    await page.getByText("Workers have order in version 2.0.").waitFor();

    await follow(page, "/hubs/default/versions");
    await deploy("1.0");
    await old.getByText("Active").waitFor();
    // The version has one row, although it has no open instances of `refund`.
    expect(await rows("Versions").getByText("Drained").count()).toBe(0);

    await world.ask("queues/mails", { activities: ["receipt"] });
    await world.ask("queues/mails/pause", {});
    await world.ask("orchestrations", { name: "refund", instanceId: "refund-1", version: "1.0" });
    await Promise.all([pay("old-1"), pay("old-2"), world.reaches("refund-1", "Completed")]);
    await expect.poll(() => old.innerText()).toMatch(/^1\.0\s+0\s+1\s+Active/);
    if (!(await old.getByText("receipt").isVisible())) await old.getByText("Work by name").click();
    await old.getByText("receipt: 1 queued or running").waitFor();
    await follow(page, "/");
    const refunds = rows("Orchestrations by name").filter({ hasText: "refund" });
    await expect.poll(() => refunds.innerText()).toMatch(/1\.0\s+1 worker/);
    expect(await refunds.innerText()).not.toContain("Drained");

    await follow(page, "/hubs/default/versions");
    await world.ask("queues/mails/resume", {});
    await old.getByText("Drained").waitFor();
    expect(complaints).toEqual([]);

    await page.route("**/api/v1/hubs/default/versions", (route) => route.abort());
    await old.getByText("Unknown").waitFor();
    await close();
  },
);

test("an instance whose code has changed has the whole error and its remedy", { retry: 0 }, async () => {
  const stop = await deploy("3.0");
  await order("changed", "3.0");
  await stop();
  await deploy("3.0", "charge");
  await pay("changed");
  await world.reaches("changed", "Failed");

  const { page, close } = await visit(world.browser, world.server.url, "/hubs/default/orchestrations/changed");
  const verdict = await page.getByRole("region", { name: "Why it failed" }).innerText();
  expect(verdict).toMatch(
    /does not match its history.*'reserve'.*to call charge.*started running.*Deploy the previous code, then rewind/s,
  );
  await expectUsable(page, "longhaul replay");
  await close();
});
