/** Tests the filters and pages of the list. Its state is in the URL, so Back, Forward and shared links restore it. */
import type { Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Breakdown, InstanceRef } from "../../src/api/types";
import { alter, follow, visit } from "../support/browser";
import { openReal, type RealWorld } from "../support/real";

const LIST = "/hubs/default/orchestrations";
/** An instance id full of characters with a special meaning in URLs. */
const ODD_ID = "eu/100%25 #1?x=y&z+ä/";
let world: RealWorld;

beforeAll(async () => {
  world = await openReal([], { LONGHAUL_ATTENTION__WAITING_AFTER: "1s" });
  // These fill three pages, and do not run.
  const scheduledStart = new Date(Date.now() + 864e5).toISOString();
  await Promise.all(
    Array.from({ length: 110 }, () => world.ask("orchestrations", { name: "reminder_flow", scheduledStart })),
  );
  await world.ask("orchestrations", { name: "OddlyNamed", instanceId: ODD_ID, scheduledStart });
  await world.ask("orchestrations", { name: "planned_flow", instanceId: "paid", input: {} });
  await world.ask("orchestrations", {
    name: "planned_flow",
    instanceId: "unpaid",
    input: { error: "402 Payment Required" },
  });
  for (const id of ["charge-1", "unpaid"]) await world.reaches(id, "Failed");
  for (const id of ["order-1:fraud", "paid"]) await world.reaches(id, "Completed");
}, 300_000);
afterAll(() => world?.close());

const open = (path: string) => visit(world.browser, world.server.url, path);
const first = (page: Page) => page.locator("main tbody tr").first();
const address = (page: Page) => decodeURIComponent(page.url()).replaceAll("+", " ");

test("each change of the filter is in the URL, and Back undoes it", async () => {
  const { page, complaints, close } = await open(LIST);
  await page.getByLabel("Filter", { exact: true }).fill("name:planned*");
  await page.keyboard.press("Enter");
  await page.locator(".chip", { hasText: "planned" }).waitFor();
  await page.getByRole("group", { name: "Status" }).getByRole("button", { name: "Failed" }).click();
  await page.locator(".chip", { hasText: "failed" }).waitFor();
  expect(address(page)).toContain("q=name:planned* status:failed");
  await first(page).getByText("Failed").waitFor();

  await page.getByRole("button", { name: /^Remove filter: name .*planned/ }).click();
  await expect.poll(() => address(page)).toMatch(/q=status:failed$/);
  await page.goBack();
  await expect.poll(() => address(page)).toContain("name:planned* status:failed");
  await page.goBack();
  await page.locator(".chip", { hasText: "failed" }).waitFor({ state: "detached" });
  expect(await page.getByLabel("Filter", { exact: true }).inputValue()).toBe("name:planned*");
  await page.goForward();
  await page.locator(".chip", { hasText: "failed" }).waitFor();

  await first(page).getByRole("link").first().click();
  await page.getByRole("heading", { name: "planned_flow", level: 1 }).waitFor();
  await page.goBack();
  await page.locator(".chip", { hasText: "failed" }).waitFor();
  expect(complaints).toEqual([]);
  await close();
});

test("an invalid filter shows the error", async () => {
  const { page, close } = await open(`${LIST}?q=colour%3Ablue`);
  await page
    .getByRole("alert")
    .getByText(/colour/)
    .waitFor();
  expect(await page.getByRole("alert").innerText()).toContain("there is no such field");
  await close();
});

test("a text that is no id can be searched in errors", async () => {
  const { page, close } = await open(`${LIST}?q=status%3Afailed+"refused+the"`);
  await page.getByRole("button", { name: "Search for “refused the” in errors" }).click();
  await page.getByText("ConnectionError: payments.internal refused the connection").first().waitFor();
  expect(address(page)).toContain('status:failed error:"refused the"');
  await close();
});

test("pages can be turned in both directions, and a reload keeps the page", async () => {
  const { page, close } = await open(LIST);
  const rows = async () => (await page.locator("main tbody .row-link").allTextContents()).join();
  await first(page).waitFor();
  const newest = await rows();
  await page.getByRole("button", { name: "Older" }).click();
  await page.getByText("Page 2").waitFor();
  await expect.poll(rows).not.toBe(newest);
  const second = await rows();
  await page.getByRole("button", { name: "Older" }).click();
  await page.getByText("Page 3").waitFor();
  await page.getByRole("button", { name: "Newer" }).click();
  await page.getByText("Page 2").waitFor();
  await expect.poll(rows).toBe(second);
  await page.reload();
  await page.getByText("Page 2").waitFor();
  await expect.poll(rows).toBe(second);
  await close();
});

test("sub-orchestrations are hidden by default", async () => {
  const { page, close } = await open(`${LIST}?q=name%3Afraud_check+order-`);
  await page.getByText("No orchestration matches").waitFor();
  await page.getByRole("button", { name: "Search sub-orchestrations too" }).click();
  await page.getByRole("link", { name: "order-1:fraud" }).waitFor();
  await close();
});

test("new orchestrations appear automatically and keep the selection", async () => {
  const { page, close } = await open(LIST);
  await page.getByRole("checkbox", { name: "Select unpaid" }).check();
  const { instanceId } = await world.ask<InstanceRef>("orchestrations", { name: "fraud_check", input: {} });
  await page.getByRole("link", { name: instanceId }).waitFor();
  expect(await page.getByRole("checkbox", { name: "Select unpaid" }).isChecked()).toBe(true);
  await close();
});

test("the list can be used with the keyboard", async () => {
  const { page, close } = await open(LIST);
  await first(page).waitFor();
  await page.keyboard.press("/");
  await page.keyboard.type("charge-1");
  await page.keyboard.press("Enter");
  await page.locator(".chip").waitFor();
  await expect.poll(() => page.locator("main tbody tr").count()).toBe(1);
  await page.getByRole("heading", { level: 1 }).click();
  await page.keyboard.press("j");
  await page.keyboard.press("x");
  await page.getByRole("region", { name: "Selected orchestrations" }).waitFor();
  await page.keyboard.press("j");
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { name: "failing_flow", level: 1 }).waitFor();

  await page.keyboard.press("Control+k");
  await page.keyboard.type("invoic");
  await page.getByRole("menuitem", { name: "invoices-1" }).waitFor();
  await page.keyboard.press("ArrowDown");
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { name: "stuck_flow", level: 1 }).waitFor();
  await page.keyboard.press("?");
  await page.getByRole("dialog", { name: "Keyboard shortcuts" }).waitFor();
  await close();
});

test("a filter is saved as a view, and found in its menu and in the search", async () => {
  const { page, close } = await open(`${LIST}?q=status%3Afailed+ended%3Ayesterday`);
  await page.getByRole("button", { name: "Views" }).click();
  await page.getByRole("menuitem", { name: "Save" }).click();
  await page.getByRole("dialog").getByLabel("Name").fill("Failed yesterday");
  await page.keyboard.press("Enter");
  await page.getByRole("button", { name: "View: Failed yesterday" }).waitFor();
  await page.goto("/cluster");
  await page.getByRole("heading", { name: "Cluster" }).waitFor();
  await page.keyboard.press("Control+k");
  await page.keyboard.type("yesterday");
  await page.getByRole("menuitem", { name: "View: Failed yesterday" }).click();
  await expect.poll(() => address(page)).toContain("q=status:failed ended:yesterday");
  await page.getByRole("button", { name: "Clear all" }).click();
  await page.getByRole("button", { name: "Views" }).click();
  await page.getByRole("menuitem", { name: "Failed yesterday" }).click();
  await page.getByRole("button", { name: "View: Failed yesterday" }).click();
  await page.getByRole("menuitem", { name: "Delete the view" }).click();
  await page.getByRole("button", { name: "Views" }).waitFor();
  await close();
});

test("a period can have a beginning and an end, in the reader's time zone", async () => {
  const zone = "America/New_York";
  const { page, close } = await visit(world.browser, world.server.url, LIST, { zone });
  const requests: string[] = [];
  page.on("request", (request) => requests.push(decodeURIComponent(request.url())));
  await page.getByLabel("Created").selectOption("range…");
  const dialog = page.getByRole("dialog");
  await dialog.getByText(`Time in ${zone}.`).first().waitFor();
  await dialog.getByLabel("From").fill("2026-07-01T00:00");
  await dialog.getByLabel("Until").fill("2026-06-01T00:00");
  expect(await dialog.getByRole("button", { name: "Apply" }).getAttribute("aria-disabled")).toBe("true");
  await dialog.getByLabel("Until").fill("2026-07-02T18:30");
  await dialog.getByRole("button", { name: "Apply" }).click();
  await expect.poll(() => address(page)).toContain("created>=2026-07-01 created<2026-07-02T18:30:00-04:00");
  await page.getByText("created since 2026-07-01").waitFor();
  expect(requests.some((url) => url.includes("/orchestrations?") && url.includes(`zone=${zone}`))).toBe(true);
  await close();
});

test("an id may contain special characters of URLs", async () => {
  const { page, complaints, close } = await open("/hubs/default/orchestrations?q=name%3AOddlyNamed");
  await page.getByRole("link", { name: ODD_ID, exact: true }).click();
  await page.getByRole("heading", { name: "OddlyNamed" }).waitFor();
  await page.reload();
  await page.getByRole("heading", { name: "OddlyNamed" }).waitFor();
  expect(await page.title()).toBe(`${ODD_ID} · default`);
  expect(complaints).toEqual([]);
  await close();
});

test("no batch job is offered below the rows of the previous filter", async () => {
  const { page, close } = await open(`${LIST}?q=status:failed`);
  const bulk = page.getByRole("button", { name: /all matches…$/ });
  await bulk.first().waitFor();
  let answer = () => {};
  const held = new Promise<void>((resolve) => (answer = resolve));
  await page.route("**/api/v1/hubs/default/orchestrations?*", (route) => held.then(() => route.continue()));
  await page.getByRole("button", { name: /^Needs attention/ }).click();
  await expect.poll(() => bulk.count()).toBe(0);
  answer();
  await page.getByRole("button", { name: "Terminate all matches…" }).waitFor();
  // The same row does not suggest a termination if the filter has not asked for problems.
  await follow(page, `${LIST}?q=invoices-1`);
  await expect.poll(() => bulk.allInnerTexts()).toEqual(["Batch job on all matches…"]);
  await close();
});

test("a problem lists its whole cause, and the list of the other causes has no period either", async () => {
  const { page, close } = await open("/");
  await page
    .locator(".problem", { hasText: "402 Payment Required" })
    .getByRole("link", { name: /^\d+ instance/ })
    .click();
  await page.locator(".chip", { hasText: /cause .*402 Payment Required/ }).waitFor();
  const filter = page.getByLabel("Filter", { exact: true });
  expect(await filter.inputValue()).toMatch(/^status:failed cause:\w+ root:true$/);

  await alter<Breakdown>(page, "hubs/default/breakdown?*", ({ causes }) => {
    for (const cause of causes) cause.q += " created>2020-01-01T00:00:00Z";
  });
  await follow(page, `${LIST}?group=cause`);
  await page.reload();
  await page.getByRole("button", { name: "All but this" }).first().click();
  await expect.poll(() => filter.inputValue()).toMatch(/^status:failed -cause:\w+$/);
  await page.locator(".chip", { hasText: "not cause " }).waitFor();
  await page.unrouteAll({ behavior: "ignoreErrors" });
  await close();
});

test("a comparison proposes the last completed run with the same name", async () => {
  const { page, complaints, close } = await open(`${LIST}?q=name:planned_flow+status:failed`);
  const dialog = page.getByRole("dialog");
  await page.locator("main tbody .row-link").first().click();
  await page.getByRole("button", { name: "More" }).click();
  await page.getByRole("menuitem", { name: "Compare with…" }).click();
  await dialog.getByText("The last planned_flow that has completed").waitFor();
  await dialog.getByRole("button", { name: "Compare" }).click();
  await page.getByRole("status").getByText("difference").waitFor();
  expect(page.url()).toContain("a=unpaid&b=paid");
  expect(complaints).toEqual([]);
  await close();
});

test("a development server says nothing about access", async () => {
  const { page, close } = await open(LIST);
  await page.getByRole("link", { name: "unpaid" }).waitFor();
  expect(await page.getByRole("group", { name: "Account" }).count()).toBe(0);
  await close();
});
