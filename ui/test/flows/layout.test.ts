/** Tests that dialogs and menus can be read and used on a phone. pages.test.ts does so for the pages. */
import type { Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { BatchPlan } from "../../src/api/types";
import { alter, follow, openWorld, visit, type World } from "../support/browser";
import { misfits } from "../support/layout";

let world: World;
beforeAll(async () => void (world = await openWorld()));
afterAll(() => world?.close());

const LIST = "/hubs/default/orchestrations";
const button = (name: string) => (page: Page) => page.getByRole("button", { name, exact: true }).first().click();
const OPENED: [name: string, path: string, open: (page: Page) => Promise<unknown>, shows: string][] = [
  ["start", LIST, button("Start…"), "Instance ID"],
  [
    "range",
    LIST,
    (page) => button("Options")(page).then(() => page.getByLabel("Ended").selectOption("range…")),
    "Time in",
  ],
  ["rewind of all", `${LIST}?q=status:failed`, button("Rewind all matches…"), "will be changed"],
  ["rewind", `${LIST}/charge-48199`, button("Rewind…"), "will run again"],
  ["restart", `${LIST}/charge-48199`, button("Restart…"), "Use a new instance ID"],
  [
    "selection",
    LIST,
    async (page) => {
      for (const id of ["tenant-aurora", "charge-48199"]) await page.getByLabel(`Select ${id}`).check();
    },
    "Clear selection",
  ],
  [
    "palette",
    LIST,
    (page) => button("Menu")(page).then(() => page.getByRole("button", { name: "Go to…" }).click()),
    "Task hubs",
  ],
];

for (const [name, path, open, shows] of OPENED) {
  test(`${name} opened on a phone`, async () => {
    const { page, close } = await visit(world.browser, world.server.url, path, { width: 390, height: 800 });
    await page.getByRole("heading", { level: 1 }).waitFor();
    await open(page);
    await page.locator("[role=dialog], .bulk").getByText(shows).first().waitFor();
    expect(await misfits(page)).toEqual([]);
    await close();
  });
}

test("on a phone, the list begins in the upper half of the screen", async () => {
  const { page, close } = await visit(world.browser, world.server.url, LIST, { width: 390, height: 800 });
  const list = await page.getByRole("region", { name: "Orchestrations", exact: true }).boundingBox();
  expect(list!.y).toBeLessThan(400);
  await close();
});

test("the dialog of a batch job shows whole IDs beside long errors", async () => {
  const { page, close } = await visit(world.browser, world.server.url, "/connect", { width: 390, height: 800 });
  await alter<BatchPlan>(page, "hubs/default/batches", ({ sample }) =>
    Object.assign(sample[0]!, { instanceId: "upgrade-tenant-aurora-2026-11", cause: "it is down ".repeat(20) }),
  );
  await follow(page, `${LIST}?q=status:failed`);
  await button("Rewind all matches…")(page);
  const id = page.getByRole("dialog").getByText("upgrade-tenant-aurora-2026-11");
  expect(await id.evaluate((it) => it.scrollWidth <= it.clientWidth)).toBe(true);
  await close();
});

test("the check notices cut texts and hidden buttons", async () => {
  const { page, close } = await visit(world.browser, world.server.url, "/hubs", { width: 390, height: 800 });
  await page.getByText("Ended instances").first().waitFor();
  await page.evaluate(() => {
    const add = (html: string) => document.querySelector("main")!.insertAdjacentHTML("beforeend", html);
    add('<p id="cut"><span>some longer words that are cut</span></p><p id="far"><button>far</button></p>');
    Object.assign(document.getElementById("cut")!.style, { width: "40px", overflow: "hidden", whiteSpace: "nowrap" });
    Object.assign(document.getElementById("far")!.style, { position: "relative", left: "380px" });
  });
  const found = await misfits(page);
  expect(found.filter((line) => line.startsWith("cut"))).toHaveLength(1);
  expect(found.some((line) => line.startsWith("out of reach") && line.endsWith("far"))).toBe(true);
  await close();
});

test("the choice of the task hub keeps its name on a phone, where its label is hidden", async () => {
  const { page, close } = await visit(world.browser, world.server.url, "/hubs/default/queues", { width: 390 });
  expect(await page.getByRole("combobox", { name: "Task hub", exact: true }).inputValue()).toBe("default");
  await close();
});
