/** Tests the page of an orchestration: the explanation and the history. real/steps.test.ts has the timeline and the flow. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { openWorld, visit, type World } from "../support/browser";

const at = (id: string, search = "") => `/hubs/default/orchestrations/${encodeURIComponent(id)}${search}`;
let world: World;
beforeAll(async () => void (world = await openWorld()));
afterAll(() => world?.close());

test("explains why it is waiting, with advice and links", async () => {
  const { page, close } = await visit(world.browser, world.server.url, at("invoices-2026-11"));
  const why = page.getByRole("region", { name: "Why it is waiting" });
  await why.getByText("Activity RenderInvoice 2.4 has waited").waitFor();
  await why.getByText("Start a worker that has registered it").waitFor();
  await page.goto(at("tenant-aurora"));
  await why.getByRole("button", { name: "1 more reason" }).click();
  await why.getByRole("link", { name: "aurora:warm" }).click();
  await page.getByRole("heading", { name: "WarmCaches" }).waitFor();
  await page.getByRole("navigation", { name: "Breadcrumb" }).getByRole("link", { name: "ProvisionTenant" }).click();
  await page.getByRole("heading", { name: "ProvisionTenant" }).waitFor();
  await close();
});

test("shows the chain from an orchestration to the last cause", async () => {
  const { page, close } = await visit(world.browser, world.server.url, at("order-17"));
  const chain = page.getByRole("list", { name: "Chain of causes" });
  await chain.waitFor();
  expect(await chain.getByRole("link").allInnerTexts()).toEqual([
    "order-17",
    "@stock@eu",
    "order-9",
    "activity Pay: no worker accepts it",
  ]);
  expect(await page.locator(".why-advice").innerText()).toMatch(/^For order-9: start a worker/i);
  await chain.getByRole("link", { name: "no worker accepts it" }).click();
  await page.getByRole("heading", { name: "Workers and backlog" }).waitFor();
  await close();
});

test("escaped texts are shown, searched and copied as text", async () => {
  const { page, close } = await visit(world.browser, world.server.url, at("ship-17", "?tab=history"));
  await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
  await page.getByLabel("Search history").fill("東京");
  const row = page.getByRole("button", { name: /Activity scheduled.*BookCarrier/ });
  await row.getByText('{"city":"東京","note":"café 🚚"}').waitFor();
  await row.click();
  await page.locator(".event-details").getByRole("button", { name: "Copy Input" }).click();
  expect(await page.evaluate("navigator.clipboard.readText()")).toBe('{"city":"東京","note":"café 🚚"}');
  await close();
});

test("two runs are compared from the page of one, and the page begins at the first difference", async () => {
  const { page, complaints, close } = await visit(world.browser, world.server.url, at("charge-48199"));
  await page.getByRole("button", { name: "More" }).click();
  await page.getByRole("menuitem", { name: "Compare with…" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByText("No other ChargeOrder has completed.").waitFor();
  await dialog.getByLabel("Instance ID").fill("order-48213");
  await dialog.getByRole("button", { name: "Compare" }).click();
  const current = page.locator(".steps [aria-current=step]");
  await current.getByText("ChargeCard").waitFor();
  await page.getByRole("button", { name: "Next difference" }).click();
  await current.getByText("ReserveStock").waitFor();
  expect(complaints).toEqual([]);
  await close();
});
