/** Tests the timeline, the drawer of a step and “Retry now” with a real server and a worker of the Python SDK. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { visit } from "../support/browser";
import { openReal, type RealWorld } from "../support/real";

let world: RealWorld;
beforeAll(async () => void (world = await openReal()), 300_000);
afterAll(() => world?.close());

const open = (path: string) => visit(world.browser, world.server.url, `/hubs/default/${path}`);

test("a step opens its input, result and times, and the URL keeps it", async () => {
  const { page, complaints, close } = await open("orchestrations/order-1");
  await page.locator("li.step code", { hasText: /^"LOCK-7"$/ }).waitFor({ state: "visible" });
  await page.getByRole("button", { name: /^Completed reserve_stock.*LOCK-7/ }).click();
  const drawer = page.getByRole("region", { name: "Selected step" });
  await drawer.getByText("reserved LOCK-7").waitFor();
  await page.reload();
  await drawer.getByText("reserved LOCK-7").waitFor();
  const [queued, ran] = await drawer.locator("td.number").allInnerTexts();
  expect([queued, ran]).toEqual([expect.stringMatching(/s$/), expect.stringMatching(/s$/)]);
  await drawer.getByRole("button", { name: "Previous step" }).click();
  await drawer.getByText("reserved GX-29").waitFor();
  await drawer.getByRole("link", { name: "Show in history" }).click();
  await page.locator(".event-details").getByText("GX-29").first().waitFor();
  await page.goBack();
  await drawer.waitFor();
  await page.keyboard.press("Escape");
  await drawer.waitFor({ state: "detached" });
  expect(complaints).toEqual([]);
  await close();
});

test("a sub-orchestration opens in place, and the search finds steps by their input", async () => {
  const { page, close } = await open("orchestrations/order-1");
  const named = (name: string) => page.locator("li.step", { hasText: name }).count();
  await page.getByRole("button", { name: "Steps of order-1:fraud" }).click();
  await expect.poll(() => named("validate_order")).toBe(2);
  await page.getByLabel("Find a step or input").fill("lock-7");
  await expect.poll(() => named("reserve_stock")).toBe(1);
  await close();
});

test("a step has its display name, and is retried now after a confirmation", async () => {
  await world.ask("orchestrations", { name: "patient_flow", instanceId: "patient", input: "I-9" });
  const { page, complaints, close } = await open("orchestrations/patient");
  await page.getByRole("button", { name: /^Waiting to retry Pay the supplier settle/ }).waitFor();
  await page.getByRole("button", { name: "Retry now" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Fire" }).click();
  await page.locator(".head .pill", { hasText: "Completed" }).waitFor();
  await page.locator("li.step").getByText("2 attempts").waitFor();
  // The browser logs the refusal of the first request.
  expect(complaints).toEqual([expect.stringContaining("/retry")]);
  await close();
});

test("a comparison leads to the step that failed in one run", async () => {
  const { page, close } = await open("compare?a=charge-1&b=order-1");
  await page.locator(".steps").getByRole("link", { name: "failed" }).first().click();
  await page.getByRole("region", { name: "Selected step" }).getByText("could not charge").first().waitFor();
  await close();
});

test("the palette offers the exact id first, and finds entities", async () => {
  for (let n = 10; n < 20; n += 1) await world.ask("orchestrations", { name: "stuck_flow", instanceId: `order-${n}` });
  const { page, close } = await open("workers");
  await page.getByRole("heading", { level: 1 }).waitFor();
  await page.keyboard.press("Control+k");
  const field = page.getByPlaceholder("Page, task hub or instance ID");
  await field.fill("@counter@visits");
  await page.getByRole("menuitem", { name: "@counter@visits" }).waitFor();
  await field.fill("order-1");
  await page.getByRole("menuitem", { name: "order-19" }).waitFor();
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { name: "order_flow", level: 1 }).waitFor();
  await close();
});
