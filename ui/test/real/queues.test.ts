/** Follows a task queue on a real server from its creation, through a limit and pauses, to its deletion. */
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Queue } from "../../src/api/types";
import { findings } from "../support/axe";
import { follow, visit } from "../support/browser";
import { openReal, type RealWorld } from "../support/real";

const HUB = "/hubs/default";
let world: RealWorld;
beforeAll(async () => void (world = await openReal()), 300_000);
afterAll(() => world?.close());

test("a task queue holds work back until its limit is removed", async () => {
  const { page, complaints, close } = await visit(world.browser, world.server.url, `${HUB}/queues`);
  const click = (name: string) => page.getByRole("button", { name, exact: true }).click();
  const fill = (label: string, text: string) => page.getByRole("dialog").getByLabel(label, { exact: true }).fill(text);
  const row = (name: RegExp) => page.getByRole("row", { name }).waitFor();
  const submit = async () => {
    await page.locator("[role=dialog] [type=submit]").click();
    await page.getByRole("dialog").waitFor({ state: "detached" });
  };
  const start = (instanceId: string) => world.ask("orchestrations", { name: "reminder_flow", instanceId, input: 0 });
  const why = page.getByRole("region", { name: "Why it is waiting" });

  await page.getByText("There are no task queues yet").waitFor();
  await click("New task queue…");
  await fill("Name", "reminders");
  await fill("Orchestrations", "reminder*");
  await fill("Instances", "1");
  await fill("Tenants by", "id-prefix:-");
  await fill("Rate", "fast");
  await click("Create");
  await page.getByRole("dialog").getByRole("alert").getByText("such as 100/s").waitFor();
  await page.locator(".field", { hasText: "The server rejected this" }).getByLabel("Rate").waitFor();
  await fill("Rate", "50/s");
  await submit();

  await start("acme-1");
  await row(/reminders Active .* 1 of 1 0/);
  await Promise.all([start("acme-2"), start("zeta-1")]);
  await row(/reminders Active .* 1 of 1 2 .* instances/);
  await follow(page, `${HUB}/workers`);
  await row(/reminder_flow 0 2/);
  await follow(page, `${HUB}/orchestrations/acme-2`);
  await why.getByText("longhaul queue set reminders --instances 2 --hub default", { exact: true }).waitFor();
  await why.getByRole("link", { name: "task queue reminders" }).click();
  await row(/acme 1 0 1/);
  await row(/zeta 1 0/);
  expect(await findings(page)).toEqual([]);

  await click("Pause");
  await fill("Reason", "the mail server is down");
  await submit();
  await follow(page, `${HUB}/orchestrations/acme-2`);
  await why.getByText("is paused: the mail server is down").waitFor();
  await why.getByRole("link", { name: "task queue reminders" }).click();
  await click("Resume");
  await submit();

  await follow(page, `${HUB}/queues`);
  await click("Pause task hub…");
  await submit();
  await row(/reminders .* pause of the task hub/);
  await click("Edit reminders");
  await fill("Instances", "");
  await submit();
  const { settings } = await world.ask<Queue>("queues/reminders");
  expect(settings).toEqual({ orchestrations: ["reminder*"], rate: "50/s", tenant: "id-prefix:-" });
  await click("Resume task hub");
  await submit();
  await expect.poll(async () => (await world.ask<{ status: string }>("orchestrations/zeta-1")).status).toBe("Running");

  await page.getByRole("link", { name: "reminders" }).click();
  await click("Delete");
  await submit();
  await page.getByText("There are no task queues yet").waitFor();
  // The browser itself logs the refused request.
  expect(complaints.filter((it) => !it.includes("status of 400"))).toEqual([]);
  await close();
});
