/** Tests the columns, fields and selection of the list. real/list.test.ts has its filters and pages. */
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Term } from "../../src/api/types";
import { openWorld, visit, type World } from "../support/browser";

const LIST = "/hubs/default/orchestrations";
let world: World;
beforeAll(async () => void (world = await openWorld()));
afterAll(() => world?.close());

test("hidden columns stay hidden after a reload", async () => {
  const { page, close } = await visit(world.browser, world.server.url, LIST);
  await page.getByRole("columnheader", { name: "Tags" }).waitFor();
  await page.getByRole("button", { name: "Columns" }).click();
  await page.getByRole("menuitemcheckbox", { name: "Tags" }).click();
  await page.keyboard.press("Escape");
  await page.reload();
  await page.getByRole("columnheader", { name: "Name" }).waitFor();
  expect(await page.getByRole("columnheader", { name: "Tags" }).count()).toBe(0);
  await close();
});

test("a time that was printed in another zone can be pasted into a date field", async () => {
  const { page, close } = await visit(world.browser, world.server.url, LIST, { zone: "America/New_York" });
  await page.getByLabel("Filter", { exact: true }).fill("2026-07-01 15:30:00.120+02:00");
  await page.keyboard.press("ControlOrMeta+A");
  await page.keyboard.press("ControlOrMeta+X");
  await page.getByLabel("Created").selectOption("range…");
  const from = page.getByRole("dialog").getByLabel("From");
  await from.press("ControlOrMeta+V");
  await expect.poll(() => from.inputValue()).toBe("2026-07-01T09:30");
  await close();
});

test("a warning about a term is shown with the list", async () => {
  const { page, close } = await visit(world.browser, world.server.url, LIST);
  await page.route(/\/(orchestrations|counts|breakdown)\?.*q=/, async (route) => {
    const json = await (await route.fetch()).json();
    const warning = "the comma is part of the value";
    json.terms = [{ field: "error", text: "error:500,503", label: "error 500,503", warning }] satisfies Term[];
    await route.fulfill({ json });
  });
  await page.getByLabel("Filter", { exact: true }).fill("error:500,503");
  await page.keyboard.press("Enter");
  await page.getByRole("status").getByText("the comma is part of the value").waitFor();
  await page.unrouteAll({ behavior: "ignoreErrors" });
  await close();
});

test("two selected orchestrations can be compared", async () => {
  const { page, close } = await visit(world.browser, world.server.url, LIST);
  const selected = page.getByRole("region", { name: "Selected orchestrations" });
  await page.getByRole("checkbox", { name: "Select charge-48199" }).check();
  expect(await selected.getByRole("link", { name: "Compare" }).count()).toBe(0);
  await page.getByRole("checkbox", { name: "Select tenant-aurora" }).check();
  await selected.getByRole("link", { name: "Compare" }).click();
  await page.getByText("These are different orchestrations").waitFor();
  await close();
});
