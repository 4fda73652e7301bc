/** Tests how busy task queues and held work are shown. real/queue-forms.test.ts changes task queues. */
import type { Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from "vitest";
import type { QueuesChanged } from "../../src/api/types";
import { queues } from "../fake/queues";
import { waiting } from "../fake/phrase";
import { openWorld, visit, type Visit, type World } from "../support/browser";

const HUB = "/hubs/default";
let world: World;
let here: Visit;
beforeAll(async () => void (world = await openWorld()));
beforeEach(() => void (world.server.shop.queues = queues(Date.now())));
afterEach(async () => {
  expect(here.complaints).toEqual([]);
  await here.close();
});
afterAll(() => world?.close());

const open = async (path: string) => (here = await visit(world.browser, world.server.url, path)).page;
const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });
const field = (page: Page, label: string) => page.getByRole("dialog").getByLabel(label, { exact: true });
const submit = (page: Page) => page.locator("[role=dialog] [type=submit]").click();
const row = (page: Page, name: RegExp) => page.getByRole("row", { name }).waitFor();

test("a new task queue cannot overwrite one that exists", async () => {
  const page = await open(`${HUB}/queues`);
  await row(page, /payments Active 20 of 20 61 of 100\/s – 1,204 .* concurrency/);
  await button(page, "New task queue…").click();
  await field(page, "Name").fill("Payments");
  await page.getByText("A task queue with this name already exists.").waitFor();
  expect(await button(page, "Create").getAttribute("aria-disabled")).toBe("true");
});

test("a task queue shows its use and tenants, and partitions that have not confirmed a pause", async () => {
  const page = await open(`${HUB}/queues/imports`);
  await row(page, /acme 280 5 10 of 10/);
  await page.locator(".chart canvas").first().waitFor();
  const legend = () => page.locator(".chart", { hasText: "Backlog" }).locator("dd").allInnerTexts();
  await expect.poll(legend).toEqual(["5"]);
  await page.getByText("14 of 50 instances in progress.").waitFor();
  const imports = world.server.shop.queues[0]!;
  imports.instances = 31;
  await page.getByText("31 of 50 instances in progress.").waitFor();
  const json: QueuesChanged = {
    created: [],
    changed: ["imports"],
    deleted: [],
    notes: [],
    unconfirmedPartitions: [2, 5],
  };
  await page.route("**/queues/imports/pause", (route) => {
    imports.pause = { since: new Date().toISOString(), reason: route.request().postDataJSON().reason };
    return route.fulfill({ json });
  });
  await button(page, "Pause").click();
  await field(page, "Reason").fill("the database is full");
  await submit(page);
  await page.getByText("These partitions have not confirmed it: 2, 5.").waitFor();
  await button(page, "Close").click();
  await page.getByText("Reason: the database is full").waitFor();
});

test("the reason of a limited instance has a link to its task queue, and the exact command", async () => {
  const text = "Activity ChargeCard has waited 41s in task queue payments, which allows 20 at a time.";
  const line = "longhaul queue set payments --concurrency 40";
  world.server.shop.find("order-48213").why = waiting([
    { kind: "limited", text, queue: "payments", advice: `to raise the limit: \`${line}\`` },
  ]);
  const page = await open(`${HUB}/orchestrations/order-48213`);
  const why = page.getByRole("region", { name: "Why it is waiting" });
  expect(await why.locator("code").innerText()).toBe(line);
  await why.getByRole("link", { name: "task queue payments" }).click();
  await page.getByRole("heading", { name: "payments" }).waitFor();
});
