/** Tests that names, ids, payloads, tags, failures and reasons are shown as text and never executed. */
import type { Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { HOSTILE } from "../fake/hostile";
import { follow, openWorld, visit, type Visit, type World } from "../support/browser";
import { FOREIGN } from "../support/pages";

let world: World;
let here: Visit;
const calls: string[] = [];

beforeAll(async () => {
  world = await openWorld();
  here = await visit(world.browser, world.server.url, "/connect");
  await here.page.exposeFunction("pwned", () => void calls.push(here.page.url()));
  await here.page.reload();
});
afterAll(async () => {
  await here?.close();
  await world?.close();
});

async function isHarmless(page: Page): Promise<void> {
  expect(await page.locator(FOREIGN).count()).toBe(0);
  expect(calls).toEqual([]);
  expect(here.complaints).toEqual([]);
}

test("the test notices executed code", async () => {
  await here.page.evaluate("pwned()");
  expect(calls).toHaveLength(1);
  calls.length = 0;
});

test(`instances with ${HOSTILE.length} texts in every field`, { timeout: 900_000 }, async () => {
  const { page } = here;
  expect(HOSTILE).toHaveLength(120);
  for (const [n, text] of HOSTILE.entries()) {
    const id = encodeURIComponent(`hostile-${n} ${text}`);
    for (const tab of ["tab=payloads", "tab=history&event=5", "tab=children", "event=2"]) {
      await follow(page, `/hubs/default/orchestrations/${id}?${tab}`);
      await page.locator("main h1", { hasText: text.trim() }).waitFor();
      await page.locator("main .verdict").waitFor();
    }
    // The timeline has two activities, an event, an operation of an entity and a sub-orchestration with this name.
    await page.locator("li.step", { hasText: text.trim() }).nth(4).waitFor();
    await page.locator(".drawer h2", { hasText: text.trim() }).waitFor();
    await isHarmless(page);
  }
});

test("lists, entities, schedules and the palette", async () => {
  const { page } = here;
  for (const path of [
    "/hubs/default/orchestrations?q=hostile&children=true",
    "/hubs/default/orchestrations?q=hostile&group=cause",
    "/hubs/default/entities?name=hostile",
    "/hubs/default/schedules",
    "/hubs/default/queues/imports",
  ]) {
    await follow(page, path);
    await page.locator("main tbody").getByText("onerror=pwned()").first().waitFor();
    await isHarmless(page);
  }
  await page.keyboard.press("Control+k");
  await page.getByPlaceholder("Page, task hub or instance ID").fill("hostile-1");
  await page.getByRole("menuitem", { name: "onerror" }).first().waitFor();
  await isHarmless(page);
});
