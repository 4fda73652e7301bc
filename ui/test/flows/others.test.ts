/** Tests the pages for entities, cluster, overview, workers, keys and connecting. */
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Session } from "../../src/api/types";
import { startFake } from "../fake/server";
import { alter, openWorld, visit, type World } from "../support/browser";

let world: World;
beforeAll(async () => void (world = await openWorld()));
afterAll(() => world?.close());

test("a locked entity links to the holder of its lock", async () => {
  const path = "/hubs/default/entities/%40customer%40nordlicht-bikes";
  const { page, complaints, close } = await visit(world.browser, world.server.url, path);
  await page.locator(".verdict").getByRole("link", { name: "order-48213" }).waitFor();
  expect(complaints).toEqual([]);
  await close();
});

test("the cluster's page shows how far the backup has got", async () => {
  const { page, close } = await visit(world.browser, world.server.url, "/cluster");
  const text = await page.getByRole("region", { name: "Backup" }).innerText();
  expect(text).toMatch(/s3:\/\/acme-backups\/longhaul.*Latest restorable time.*Restorable from.*41/is);
  await close();
});

test("a leadership is transferred, and an unsafe removal is refused with the reason", async () => {
  const { page, close } = await visit(world.browser, world.server.url, "/cluster");
  await page.getByText("Ranges, sizes and load").click();
  await page.getByRole("row", { name: /4000-5fff.*122.*splitting off partition 8/ }).waitFor();
  await page.getByRole("button", { name: "Make node-2 the leader of partition 0" }).click();
  await page.getByRole("dialog").getByText("longhaul partition transfer-leader 0 --to=2").waitFor();
  await page.getByRole("dialog").getByRole("button", { name: "Transfer" }).click();
  await page.getByRole("dialog").waitFor({ state: "detached" });
  await page.getByRole("button", { name: "Remove node-3" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Remove" }).click();
  await page.getByRole("alert").getByText("one more loss would stop the scheduler").waitFor();
  await close();
});

test("the overview links to problems, and its period is in the URL", async () => {
  const { page, close } = await visit(world.browser, world.server.url, "/");
  const period = page.getByRole("group", { name: "Period" });
  await period.getByRole("button", { name: "15 min", pressed: true }).press("Tab");
  await page.keyboard.press("Enter");
  await expect.poll(() => page.url()).toMatch(/period=-1h$/);
  await expect.poll(() => period.getByRole("button", { pressed: true }).allInnerTexts()).toEqual(["1 h"]);
  await page
    .getByRole("region", { name: "Problems" })
    .getByRole("link", { name: /RenderInvoice/ })
    .first()
    .click();
  await page.getByText("but none accepts it").first().waitFor();
  await close();
});

test("work items without a matching worker are highlighted", async () => {
  const { page, close } = await visit(world.browser, world.server.url, "/hubs/default/workers");
  await page
    .getByRole("row", { name: /RenderInvoice/ })
    .getByText("None. Start a worker")
    .waitFor();
  await page.getByRole("row", { name: /Refund 0 1,204/ }).waitFor();
  await page.getByText("100 of 100").waitFor();
  await close();
});

test("examples for each language have the connection string of the task hub", async () => {
  const { page, close } = await visit(world.browser, world.server.url, "/connect");
  for (const language of [".NET", "Python", "JavaScript", "Java", "Go", "Azure Functions"]) {
    await page.getByRole("button", { name: language, exact: true }).click();
    await expect.poll(() => page.locator(".snippet pre").last().innerText()).toMatch(/default|8080/);
  }
  await close();
});

test("the path of a hub redirects to its list, and unknown paths show an error", async () => {
  const { page, close } = await visit(world.browser, world.server.url, "/hubs/billing");
  await expect.poll(() => page.url()).toContain("/hubs/billing/orchestrations");
  await page.goto("/no/such/page");
  await page.getByRole("heading", { name: "Page not found" }).waitFor();
  await close();
});

test("pages fit on the screen of a phone", async () => {
  for (const path of ["/", "/hubs/default/orchestrations", "/hubs/default/orchestrations/order-48213", "/cluster"]) {
    const { page, close } = await visit(world.browser, world.server.url, path, { width: 390, height: 800 });
    await page.getByRole("heading", { level: 1 }).waitFor();
    expect(await page.evaluate<number>("document.documentElement.scrollWidth")).toBeLessThanOrEqual(390);
    await close();
  }
});

test("a lost server is reported within seconds, and the old data stays visible", async () => {
  const server = await startFake();
  const { page, close } = await visit(world.browser, server.url, "/hubs/default/orchestrations");
  await page.getByRole("link", { name: "charge-48199" }).waitFor();
  await server.close();
  await page.getByRole("button", { name: "Connecting…" }).waitFor();
  await page.getByText("Server not responding").waitFor();
  await page.getByText("Not up to date: counted").waitFor();
  await page.getByRole("link", { name: "charge-48199" }).waitFor();
  await close();
});

test("tables can be sorted by column", async () => {
  const { page, close } = await visit(world.browser, world.server.url, "/hubs/default/workers");
  const backlog = page.getByRole("region", { name: "Backlog" });
  const names = () => backlog.locator("tbody strong").allTextContents();
  await backlog.getByRole("button", { name: "Name" }).click();
  await backlog.locator("th[aria-sort=ascending]").waitFor();
  expect((await names())[0]).toBe("OrderFlow");
  await backlog.getByRole("button", { name: "Name" }).click();
  await backlog.locator("th[aria-sort=descending]").waitFor();
  expect((await names())[0]).toBe("customer");
  await close();
});

test("theme and time format are stored", async () => {
  const { page, close } = await visit(world.browser, world.server.url, "/hubs/default/orchestrations");
  await page.getByLabel("Theme").selectOption("dark");
  await page.getByLabel("Times", { exact: true }).selectOption("utc");
  await page.reload();
  await page
    .locator("main tbody time", { hasText: /^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d( UTC|[+-]\d\d:\d\d)$/ })
    .first()
    .waitFor();
  expect(await page.evaluate("getComputedStyle(document.documentElement).colorScheme")).toBe("dark");
  await close();
});

test("a person is shown by name, with the subject as a tooltip", async () => {
  const { page, close } = await visit(world.browser, world.server.url, "/connect");
  const person: Partial<Session> = { credential: "session", subject: "4f1c9a (corp)", name: "ada@example.com" };
  await alter<Session>(page, "session", (session) => Object.assign(session, person));
  await page.reload();
  const name = page.getByRole("group", { name: "Account" }).getByText("ada@example.com");
  expect(await name.getAttribute("title")).toBe("4f1c9a (corp)");
  await close();
});

test("a key of a file cannot be revoked, and a lock-out keeps its own issuer", async () => {
  const { page, close } = await visit(world.browser, world.server.url, "/keys");
  expect(await page.getByRole("button", { name: "Revoke ops" }).getAttribute("aria-disabled")).toBe("true");
  await page.getByRole("button", { name: "Let in shop/mailer" }).click();
  expect(await page.getByRole("dialog").locator(".command code").innerText()).toBe(
    "longhaul auth let-in shop/mailer-7d9f5-x2k4q --issuer=k8s",
  );
  await close();
});
