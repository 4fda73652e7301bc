/** Tests actions that are disabled or refused, and the plan of a rewind. real/actions.test.ts has their effects. */
import type { Route } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { openWorld, visit, type World } from "../support/browser";

const at = (id: string) => `/hubs/default/orchestrations/${encodeURIComponent(id)}`;
let world: World;
beforeAll(async () => void (world = await openWorld()));
afterAll(() => world?.close());

test("disabled actions show the reason to mouse and keyboard users", async () => {
  const { page, close } = await visit(world.browser, world.server.url, "/connect");
  await page.route("**/api/v1/hubs/default/orchestrations/order-48213*fraud", async (route) => {
    const json = await (await route.fetch()).json();
    json.actions.restart = { allowed: false, reason: "a sub-orchestration is restarted by its parent" };
    await route.fulfill({ json });
  });
  await page.goto(at("order-48213:fraud"));
  await page.getByRole("button", { name: "Restart…" }).click({ force: true });
  expect(await page.getByRole("dialog").count()).toBe(0);
  await page.mouse.move(0, 0);
  await page.getByRole("button", { name: "Copy instance ID" }).focus();
  await page.keyboard.press("Tab");
  await page.getByRole("tooltip").getByText("A sub-orchestration is restarted by its parent.").waitFor();
  await page.getByRole("button", { name: "More" }).click();
  const terminate = page.getByRole("menuitem", { name: "Terminate" });
  await terminate.getByText("It has ended").waitFor();
  expect(await terminate.getAttribute("aria-disabled")).toBe("true");
  await close();
});

test("the dialog of a rewind says which child starts again, and which ancestor stays failed", async () => {
  const { page, close } = await visit(world.browser, world.server.url, "/connect");
  const child = { taskId: 1, name: "Fulfil", instanceId: "fulfil-1", startsAgain: "it was purged" };
  const warnings = [{ kind: "restarts", text: "Fulfil repeats its successful steps." }];
  await page.route("**/rewind-plan*", async (route) => {
    const plan = await (await route.fetch()).json();
    await route.fulfill({ json: { ...plan, subOrchestrations: [child], warnings, failedAncestor: "import-1" } });
  });
  await page.goto(at("charge-48199"));
  await page.getByRole("button", { name: "Rewind import-1…" }).waitFor();
  await page.getByRole("button", { name: "More" }).click();
  await page.getByRole("menuitem", { name: "Rewind" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByText("Starts again from its beginning: it was purged.").waitFor();
  await dialog.getByText("repeats its successful steps").waitFor();
  await dialog.getByRole("link", { name: "import-1" }).waitFor();
  const submit = dialog.getByRole("button", { name: "Rewind", exact: true });
  expect(await submit.isDisabled()).toBe(true);
  await dialog.getByLabel("Start these sub-orchestrations over").check();
  expect(await submit.isDisabled()).toBe(false);
  await close();
});

test("the dialog of a rewind does not assume that nothing was undone", async () => {
  const { page, close } = await visit(world.browser, world.server.url, "/connect");
  const text = "If release did not undo any earlier step, continue";
  const choices = [{ instanceId: "charge-48199", onlyFailed: true, text, textParts: [{ kind: "text", text }] }];
  await page.route("**/rewind-plan*", async (route) => {
    const plan = await (await route.fetch()).json();
    const rejection = route.request().url().includes("onlyFailed") ? undefined : "release may have undone steps";
    await route.fulfill({ json: { ...plan, choices, rejection } });
  });
  await page.goto(`${at("charge-48199")}?action=rewind`);
  const dialog = page.getByRole("dialog");
  const choice = dialog.getByRole("radio", { name: text });
  expect(await choice.isChecked()).toBe(false);
  const submit = dialog.getByRole("button", { name: "Rewind", exact: true });
  expect(await submit.isDisabled()).toBe(true);
  await choice.check();
  const request = page.waitForRequest((it) => it.method() === "POST" && it.url().endsWith("/rewind"));
  await submit.click();
  expect((await request).postDataJSON()).toEqual({ onlyFailed: true });
  await close();
});

test("a dialog cannot be canceled while its request runs, and can after a refusal", async () => {
  const { page, close } = await visit(world.browser, world.server.url, at("tenant-aurora"));
  const requests: Route[] = [];
  await page.route("**/terminate", (route) => void requests.push(route));
  await page.getByRole("button", { name: "Terminate" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByRole("button", { name: "Terminate", exact: true }).click();
  await expect.poll(() => requests.length).toBe(1);
  const cancel = dialog.getByRole("button", { name: "Cancel" });
  await dialog.getByLabel("Reason").press("Escape");
  await cancel.click({ force: true });
  await requests[0]!.fulfill({ status: 503, json: { error: { code: "unavailable", message: "there is no leader" } } });
  await dialog.getByRole("alert").getByText("no leader").waitFor();
  await cancel.click();
  await dialog.waitFor({ state: "detached" });
  await close();
});
