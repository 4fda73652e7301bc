/** Tests the forms that create, edit and delete task queues, and that pause a task hub. */
import type { Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import type { Queue, Queues } from "../../src/api/types";
import { findings } from "../support/axe";
import { answerAfterReload, visit, type Visit } from "../support/browser";
import { misfits } from "../support/layout";
import { openReal, type RealWorld } from "../support/real";

const HUB = "/hubs/default";
const PAYMENTS = { activities: ["ChargeCard", "Refund"], concurrency: 20, rate: "100/s", timeout: "2m" };
let world: RealWorld;
let here: Visit;
beforeAll(async () => void (world = await openReal(null)), 300_000);
afterEach(async () => {
  // The browser itself logs refused requests.
  expect(here.complaints.filter((it) => !/status of 40[09]/.test(it))).toEqual([]);
  await here.close();
});
afterAll(() => world?.close());

const open = async (path: string, width = 1440) =>
  (here = await visit(world.browser, world.server.url, path, { width })).page;
const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });
const field = (page: Page, label: string) => page.getByRole("dialog").getByLabel(label, { exact: true });
const submit = (page: Page) => page.locator("[role=dialog] [type=submit]").click();
const row = (page: Page, name: RegExp) => page.getByRole("row", { name }).waitFor();

test("the first task queue is created and deleted on a phone", async () => {
  const page = await open(`${HUB}/queues`, 390);
  await page.getByText("There are no task queues yet").waitFor();
  await button(page, "New task queue…").click();
  await field(page, "Name").fill("reports");
  await field(page, "Activities").fill("Render*, Print");
  expect(await misfits(page)).toEqual([]);
  await submit(page);
  await page.getByRole("link", { name: "reports" }).click();
  await page.getByText("Render*, Print").waitFor();
  await button(page, "Delete").click();
  await submit(page);
  await page.getByText("There are no task queues yet").waitFor();
});

test("an edit sends only the changes, and a refusal is shown in the form", async () => {
  await world.ask("queues/payments", PAYMENTS);
  const page = await open(`${HUB}/queues`);
  await row(page, /payments Active 0 of 20/);
  await button(page, "Edit payments").click();
  await field(page, "Timeout").fill("");
  await field(page, "Concurrency").fill("40");
  await field(page, "Rate").fill("fast");
  await submit(page);
  await page.getByRole("dialog").getByRole("alert").getByText("invalid rate").waitFor();
  await page.locator(".field", { hasText: "The server rejected this" }).getByLabel("Rate").waitFor();
  expect(await findings(page)).toEqual([]);
  await field(page, "Rate").fill("100/s");
  await page.getByText("longhaul queue set payments --concurrency=40 --timeout=none --hub=default").waitFor();
  const sent = page.waitForRequest((request) => request.method() === "POST");
  await submit(page);
  await row(page, /payments Active 0 of 40/);
  expect((await sent).postDataJSON()).toEqual({ concurrency: 40, timeout: null });
});

test("an edit that lets paused work go is saved only after a warning", async () => {
  await world.ask("queues/mail", { activities: ["SendWelcome"] });
  await world.ask("queues/mail/pause", {});
  const settings = async () => (await world.ask<Queue>("queues/mail")).settings;
  const page = await open(`${HUB}/queues`);
  await button(page, "Edit mail").click();
  await field(page, "Activities").fill("SendBill");
  await submit(page);
  await page.getByRole("alert").getByText("ends the pause of task queue mail for SendWelcome").waitFor();
  await field(page, "Activities").fill("SendInvoice");
  await button(page, "Save").click();
  await button(page, "Save anyway").waitFor();
  expect(await settings()).toEqual({ activities: ["SendWelcome"] });
  await submit(page);
  await expect.poll(settings).toEqual({ activities: ["SendInvoice"] });
});

test("the page of a task queue asks for no tenants while it is deleted", async () => {
  await world.ask("queues/payments", PAYMENTS);
  await world.ask("queues/imports", { orchestrations: ["Import*"], instances: 50, tenant: "tag:customer" });
  await world.ask("orchestrations", { name: "ImportFiles", tags: { customer: "acme" } });
  const page = await open(`${HUB}/queues/imports`);
  await row(page, /acme/);
  await answerAfterReload(page, `**/api/v1${HUB}/queues/imports`);
  await button(page, "Delete").click();
  await submit(page);
  await row(page, /payments/);
  expect(here.complaints).toEqual([]);
});

test("a paused task hub is shown on its pages, and resumed from there", async () => {
  const page = await open("/hubs");
  await button(page, "Pause default").click();
  await field(page, "Reason").fill("migration");
  await submit(page);
  await row(page, /default Paused/);
  await page.getByRole("link", { name: "Workers", exact: true }).click();
  await page.getByRole("heading", { name: "Workers and backlog" }).waitFor();
  await page.getByText("Reason: migration").waitFor();
  expect(await findings(page)).toEqual([]);
  await button(page, "Resume task hub").click();
  await submit(page);
  await page.getByText("Reason: migration").waitFor({ state: "detached" });
  expect((await world.ask<Queues>("queues")).hubPause).toBeUndefined();
});
