/** Tests with a real server that injected code in any field of a user program is shown as text on every page. */
import type { Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Orchestrations } from "../../src/api/types";
import { HOSTILE } from "../fake/hostile";
import { follow, type Visit, visit } from "../support/browser";
import { FOREIGN } from "../support/pages";
import { openReal, type RealWorld } from "../support/real";

let world: RealWorld;
let here: Visit;
const calls: string[] = [];

beforeAll(async () => {
  world = await openReal(HOSTILE);
  here = await visit(world.browser, world.server.url, "/connect");
  await here.page.exposeFunction("pwned", () => void calls.push(here.page.url()));
  await here.page.reload();
}, 300_000);
afterAll(async () => {
  await here?.close();
  await world?.close();
});

async function isHarmless(page: Page): Promise<void> {
  expect(await page.locator(FOREIGN).count()).toBe(0);
  expect(calls).toEqual([]);
  expect(here.complaints).toEqual([]);
}

test(`${HOSTILE.length} orchestrations with such texts`, { timeout: 900_000 }, async () => {
  const { page } = here;
  expect(HOSTILE).toHaveLength(120);
  const failed = async () => {
    const page = await world.ask<{ items: { instanceId: string }[] }>(
      "orchestrations?limit=200&q=hostile-+status:failed",
    );
    return page.items.map(({ instanceId }) => instanceId);
  };
  await expect.poll(async () => (await failed()).length, { timeout: 120_000, interval: 500 }).toBe(HOSTILE.length);
  // flows/hostile.test.ts shows each text in the other tabs.
  for (const id of await failed()) {
    const text = HOSTILE[Number(/\d+/.exec(id)![0])]!.trim();
    for (const [search, step] of [
      ["", "li.step"],
      ["?tab=flow", ".flow button.box"],
    ] as const) {
      await follow(page, `/hubs/default/orchestrations/${encodeURIComponent(id)}${search}`);
      await page.locator(".crumbs .here", { hasText: /hostile-\d+/.exec(id)![0] }).waitFor();
      await page.locator(step, { hasText: text }).first().waitFor();
      await page.locator(".verdict code").first().waitFor();
      await page.locator(".drawer pre.failed").waitFor();
      await isHarmless(page);
    }
  }
});

test("lists, entities, the overview, workers and the palette", async () => {
  const { page } = here;
  for (const path of [
    "/hubs/default/orchestrations?q=hostile-",
    "/hubs/default/entities?name=note",
    "/hubs/default/workers",
    "/",
  ]) {
    await follow(page, path);
    await page.locator("main :is(tbody, .problem)").getByText("pwned()").first().waitFor();
    await isHarmless(page);
  }
  const { items } = await world.ask<Orchestrations>("orchestrations?limit=200&q=hostile-");
  const [a, b] = items.filter(({ name }) => name.includes("pwned()")).map((row) => encodeURIComponent(row.instanceId));
  await follow(page, `/hubs/default/compare?a=${a}&b=${b}`);
  await page.locator(".steps").getByText("pwned()").first().waitFor();
  await isHarmless(page);
  await page.keyboard.press("Control+k");
  await page.getByPlaceholder("Page, task hub or instance ID").fill("hostile-1");
  await page.getByRole("menuitem", { name: "hostile-1" }).first().waitFor();
  await isHarmless(page);
});
