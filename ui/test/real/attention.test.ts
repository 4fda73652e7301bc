/** Follows an operator with a real server: from “8 need attention” to none. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { visit } from "../support/browser";
import { openReal, type RealWorld } from "../support/real";

let world: RealWorld;
beforeAll(async () => {
  world = await openReal([], {
    LONGHAUL_ATTENTION__WAITING_AFTER: "1s",
    LONGHAUL_ATTENTION__HANGING_AFTER: "2s",
    LONGHAUL_ATTENTION__ATTEMPTS: "4",
  });
}, 300_000);
afterAll(() => world?.close());

const start = (instanceId: string, name: string, input: object = {}) =>
  world.ask("orchestrations", { name, instanceId, input });

test("eight orchestrations that are stuck for six reasons are found and repaired", { retry: 0 }, async () => {
  // The worker has started invoices-1, whose activity no worker has, and order-1, which waits as it should.
  await start("invoices-2", "stuck_flow");
  await start("misspelt", "ordr_flow");
  await start("endless", "endless_flow");
  await start("hanging", "hanging_flow");
  for (const id of ["unheard", "held-1", "held-2"]) {
    await start(id, "planned_flow", { waits: true });
    await world.reaches(id, "Running");
  }
  await world.ask("orchestrations/unheard/raise-event", { name: "Aproval" });
  for (const id of ["held-1", "held-2"]) await world.ask(`orchestrations/${id}/suspend`, {});

  const { page, complaints, close } = await visit(world.browser, world.server.url, "/");
  const reasons = page.getByRole("region", { name: "Reasons for attention" });
  const rows = page.getByRole("region", { name: "Orchestrations", exact: true }).locator("tbody tr");
  const dialog = page.getByRole("dialog");
  const remaining = async (many: number) => {
    await page.getByRole("link", { name: "Orchestrations", exact: true }).first().click();
    await page.getByRole("button", { name: `Needs attention ${many}` }).click();
    await expect.poll(() => rows.count()).toBe(many);
  };
  const onAll = async (verb: string, many: number) => {
    await expect.poll(() => rows.count()).toBe(many);
    await page.getByRole("button", { name: `${verb} all matches…` }).click();
    await dialog.getByText(`${many} of ${many} will be changed`).waitFor();
    await dialog.getByLabel("Type “default” to confirm").fill("default");
    await dialog.getByRole("button", { name: verb }).click();
    await page.getByText(`${many} of ${many} changed`).waitFor();
  };

  const problems = page.getByRole("region", { name: "Problems" });
  await problems.getByRole("button", { name: "Show all 7" }).click();
  expect(await page.getByText("fail_with keeps failing").count()).toBe(1);
  await remaining(8);
  await expect.poll(() => reasons.locator("tbody tr").count()).toBe(6);
  const expected = {
    "invoices-1": "render_invoice",
    misspelt: "ordr_flow",
    endless: "fail_with",
    hanging: "hang",
    unheard: "Aproval",
    "held-1": "suspended",
  };
  for (const [id, word] of Object.entries(expected))
    expect(
      await rows
        .filter({ has: page.getByRole("link", { name: id }) })
        .locator(".stuck")
        .innerText(),
    ).toContain(word);

  await reasons
    .getByRole("link", { name: /suspended/ })
    .first()
    .click();
  await onAll("Resume", 2);
  await remaining(6);

  await rows.getByRole("link", { name: "unheard" }).click();
  await page.getByRole("region", { name: "Why it is waiting" }).getByText("Aproval").first().waitFor();
  await page.getByRole("button", { name: "Raise event" }).click();
  await dialog.getByLabel("Event name").fill("Approval");
  await dialog.getByRole("button", { name: /Raise/ }).click();
  await world.reaches("unheard", "Completed");
  await remaining(5);

  await onAll("Terminate", 5);
  await page.getByRole("link", { name: "Overview" }).click();
  await problems.getByRole("link", { name: /failing_flow/ }).waitFor();
  await expect.poll(() => problems.getByRole("link", { name: /^\d+ instances?$/ }).count()).toBe(1);
  await remaining(0);
  await page.getByRole("heading", { name: "No orchestration needs attention" }).waitFor();
  await world.reaches("order-1", "Running");
  expect(complaints).toEqual([]);
  await close();
});

test("instances in their first backoff show their error, and are retried together", { retry: 0 }, async () => {
  const ids = ["renewal-1", "renewal-2"];
  for (const instanceId of ids)
    await world.ask("orchestrations", { name: "patient_flow", instanceId, input: instanceId });
  const q = encodeURIComponent("last-error:closed -id:x");
  const { page, complaints, close } = await visit(
    world.browser,
    world.server.url,
    `/hubs/default/orchestrations?q=${q}`,
  );
  await expect.poll(() => page.getByText(/retrying settle: .*the bank is closed/).count()).toBe(2);
  await page.getByRole("button", { name: "Retry all matches now…" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByText("excludes none of the selected instances").waitFor();
  await dialog.getByText("skipped unless you select Force").waitFor();
  await dialog.getByLabel(/^Force/).check();
  expect(await dialog.locator(".command code").innerText()).toContain("--force");
  await dialog.getByLabel("Type “default” to confirm").fill("default");
  await dialog.getByRole("button", { name: "Retry now" }).click();
  for (const id of ids) await world.reaches(id, "Completed");
  expect(complaints).toEqual([]);
  await close();
});
