/** Tests all actions of the dashboard with a real server and a worker of the Python SDK. */
import type { Locator, Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { BatchList, History, Hub, HubList, InstanceRef, Schedule } from "../../src/api/types";
import { answerAfterReload, type Visit, visit } from "../support/browser";
import { openReal, type RealWorld } from "../support/real";

const LIST = "/hubs/default/orchestrations";
let world: RealWorld;
let here: Visit;
beforeAll(async () => {
  world = await openReal();
  here = await visit(world.browser, world.server.url, LIST);
}, 300_000);
afterAll(async () => {
  await here?.close();
  await world?.close();
});

const status = (page: Page, word: string) => page.locator(".head .pill", { hasText: word }).waitFor();
/** Takes the complaints, so that one of them fails only its own test. */
const calm = () => expect(here.complaints.splice(0)).toEqual([]);

/** Carries out an action, and returns the command that its dialog has shown. */
async function act(name: string, fill: Record<string, string> = {}, verb = name): Promise<string> {
  const { page } = here;
  await page.getByRole("group", { name: "Actions" }).getByRole("button", { name }).click();
  const dialog = page.getByRole("dialog");
  await enter(dialog, fill);
  const line = await dialog.locator(".command code").innerText();
  await submit(dialog, {}, verb);
  return line;
}

async function enter(dialog: Locator, fill: Record<string, string>): Promise<void> {
  for (const [label, value] of Object.entries(fill)) await dialog.getByLabel(label).fill(value);
}

async function submit(dialog: Locator, fill: Record<string, string>, verb: string): Promise<void> {
  await enter(dialog, fill);
  await dialog.getByRole("button", { name: verb, exact: true }).click();
  await dialog.waitFor({ state: "detached" });
}

test("start", async () => {
  const { page } = here;
  await page.goto(LIST);
  await page.getByRole("button", { name: "Start…" }).click();
  await submit(
    page.getByRole("dialog"),
    { Name: "order_flow", Input: '{"items":["GX-29"]}', "Instance ID": "started-here", Tags: "team=web" },
    "Start",
  );
  await page.getByRole("heading", { name: "order_flow", level: 1 }).waitFor();
  await page.getByRole("button", { name: /^Completed reserve_stock/ }).waitFor();
  await page.getByText("team=web").waitFor();
  calm();
});

test("start a copy of an orchestration with its input", async () => {
  const { page } = here;
  const inputText = '{"tenant":"aurora","plan":"team"}';
  const { instanceId } = await world.ask<InstanceRef>("orchestrations", { name: "stuck_flow", inputText });
  await page.goto(`${LIST}/${instanceId}`);
  await page.getByRole("button", { name: "More" }).click();
  await page.getByRole("menuitem", { name: "Start one like this" }).click();
  const dialog = page.getByRole("dialog");
  await expect.poll(() => dialog.getByLabel("Name").inputValue()).toBe("stuck_flow");
  expect(await dialog.getByLabel("Input").inputValue()).toBe(inputText);
  await dialog.getByLabel("Input").fill("{oops");
  await dialog.getByText("This is not JSON").waitFor();
  await dialog.getByLabel("Input").fill('{"tenant":"boreas"}');
  await dialog.getByLabel("Instance ID").fill("tenant-boreas");
  await dialog.getByRole("button", { name: "Start" }).click();
  await page.locator(".crumbs").getByText("tenant-boreas").waitFor();
  await page.getByRole("heading", { name: "stuck_flow", level: 1 }).waitFor();
  await page.getByRole("link", { name: "Input and output" }).click();
  await page.getByText("boreas", { exact: true }).waitFor();
  calm();
});

test("an error of the server is shown with its message", async () => {
  const { page, close } = await visit(world.browser, world.server.url, `${LIST}?start=new`);
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Name").fill("X");
  await dialog.getByLabel("Instance ID").fill("invoices-1");
  await dialog.getByRole("button", { name: "Start" }).click();
  await dialog.getByRole("alert").getByText("already exists with the id 'invoices-1' and is running").waitFor();
  await close();
});

test("a finished instance is replaced only on request", async () => {
  await world.ask("orchestrations", { name: "planned_flow", instanceId: "twice", input: {} });
  await world.reaches("twice", "Completed");
  const { page, close } = await visit(world.browser, world.server.url, `${LIST}?start=new`);
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Name").fill("stuck_flow");
  await dialog.getByLabel("Instance ID").fill("twice");
  await dialog.getByRole("button", { name: "Start" }).click();
  await dialog.getByRole("alert").getByText("already exists with the id 'twice' and is completed").waitFor();
  await dialog.getByLabel("If the ID is taken").selectOption("Replace it if it has finished");
  await dialog.getByRole("button", { name: "Start" }).click();
  await page.getByRole("heading", { name: "stuck_flow", level: 1 }).waitFor();
  await close();
});

test("new events appear while the page is open", async () => {
  const { page } = here;
  await world.reaches("invoices-1", "Running");
  const { total } = await world.ask<History>("orchestrations/invoices-1/history");
  await page.goto(`${LIST}/invoices-1?tab=history`);
  await page.getByText(new RegExp(`^\\d+ of ${total}$`)).waitFor();
  await world.ask("orchestrations/invoices-1/raise-event", { name: "Approval", input: 1 });
  await page.getByRole("button", { name: /Event received.*Approval/ }).waitFor();
  calm();
});

test("suspend, resume, raise an event", async () => {
  const { page } = here;
  await page.goto(`${LIST}/started-here`);
  expect(await act("Suspend", { Reason: "stock is counted" })).toBe(
    "longhaul instance suspend started-here --hub=default --reason='stock is counted'",
  );
  await status(page, "Suspended");
  await page.locator(".verdict").getByText("stock is counted").waitFor();
  await page.getByRole("button", { name: "Resume…" }).click();
  await submit(page.getByRole("dialog"), {}, "Resume");
  await status(page, "Running");
  expect(await act("Raise event", { "Event name": "Approval", Content: '{"by":"maria"}' }, "Raise")).toBe(
    `longhaul instance raise-event started-here Approval --hub=default --input='{"by":"maria"}'`,
  );
  await status(page, "Completed");
  await page.getByRole("link", { name: "Input and output" }).click();
  await page.locator(".sheet").getByText("maria").first().waitFor();
  await page.getByRole("link", { name: "History", exact: true }).click();
  await page.getByLabel("Newest first").check();
  await page.getByRole("button", { name: /Event received.*Approval/ }).waitFor();
  calm();
});

test("terminate, and disabled actions show the reason", async () => {
  const { page } = here;
  await page.goto(`${LIST}/order-1`);
  await act("Terminate", { Reason: "not wanted" });
  await status(page, "Terminated");
  await page.getByRole("region", { name: "Why it ended" }).getByText("not wanted").waitFor();
  await page.getByRole("button", { name: "More" }).click();
  expect(await page.getByRole("menuitem", { name: "Rewind" }).getAttribute("aria-disabled")).toBeNull();
  await page.getByRole("menuitem", { name: "Suspend" }).getByText("It has already been terminated.").waitFor();
  await page.keyboard.press("Escape");
  calm();
});

test("rewind from a step", async () => {
  const { page } = here;
  await world.ask("orchestrations", { name: "settle_flow", instanceId: "settle-1", input: "I-1" });
  await page.goto(`${LIST}/settle-1`);
  await status(page, "Failed");
  await page.locator(".verdict").getByText("the bank is closed").first().waitFor();
  await page.getByRole("button", { name: "Rewind…" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Run again", { exact: true }).selectOption("From settle");
  await dialog.locator(".command code", { hasText: "--from=settle" }).waitFor();
  await dialog.getByText("1 step will run again.").waitFor();
  await submit(dialog, { Reason: "it is open again" }, "Rewind");
  await status(page, "Completed");
  await page.getByRole("link", { name: "Input and output" }).click();
  await page.locator(".sheet").getByText("settled I-1").waitFor();

  await page.getByRole("link", { name: "View the steps that 1 rewind removed" }).click();
  const removed = page.getByRole("region", { name: "Removed by rewinds" });
  await removed.getByText("Rewind 1 removed settle").click();
  await removed.getByText("Its status before that was Failed").waitFor();
  await removed.getByRole("button", { name: /Activity failed.*the bank is closed/ }).click();
  await removed.locator(".event-details").getByText("I-1").first().waitFor();
  calm();
});

test("restart, under a new id and under its own", async () => {
  const { page } = here;
  await page.goto(`${LIST}/settle-1`);
  await act("Restart");
  await expect.poll(() => page.url()).not.toContain("settle-1");
  await status(page, "Completed");
  await page.goBack();
  await page.locator(".crumbs").getByText("settle-1").waitFor();
  const created = () => page.locator(".head-facts time").first().getAttribute("datetime");
  const before = await created();
  await page.getByRole("button", { name: "Restart" }).click();
  await page.getByRole("dialog").getByLabel("Use a new instance ID").uncheck();
  await submit(page.getByRole("dialog"), {}, "Restart");
  await expect.poll(created).not.toBe(before);
  expect(page.url()).toContain("settle-1");
  await status(page, "Completed");
  calm();
});

test("a purge whose answer is late shows no error, and Back does not return to its page", async () => {
  const { page } = here;
  const { instanceId } = await world.ask<{ instanceId: string }>("orchestrations", { name: "failing_flow", input: 1 });
  await page.goto("/hubs");
  await page.goto(`${LIST}/${instanceId}`);
  await status(page, "Failed");
  await answerAfterReload(page, "**/purge");
  await page.getByRole("button", { name: "More", exact: true }).click();
  await page.getByRole("menuitem", { name: "Purge" }).click();
  await submit(page.getByRole("dialog"), {}, "Purge");
  await page.getByRole("heading", { name: "Orchestrations" }).waitFor();
  await expect(world.ask(`orchestrations/${instanceId}`)).rejects.toThrow("404");
  calm();
  await page.goBack();
  expect(new URL(page.url()).pathname).toBe("/hubs");
  const purged = await visit(world.browser, world.server.url, `${LIST}/${instanceId}`);
  await purged.page
    .getByRole("alert")
    .getByText(/no (orchestration|instance)/i)
    .waitFor();
  await purged.close();
});

test("an entity is found by name and key, and Back restores the search", async () => {
  const { page } = here;
  await world.ask("entities/%40counter%40shop-07/signal", { operation: "add", input: 1 });
  await world.ask("entities/%40note%40shop-07/signal", { operation: "write", input: "closed" });
  await page.goto("/hubs/default/entities");
  const found = page.getByRole("link", { name: "shop-07" });
  await expect.poll(() => found.count()).toBe(2);
  await page.getByLabel("Name").selectOption("counter");
  await page.getByLabel("Key begins with").fill("shop-07");
  await page.keyboard.press("Enter");
  await expect.poll(() => page.locator("main tbody tr").count()).toBe(1);
  await found.click();
  await page.getByRole("button", { name: "Signal" }).click();
  const dialog = page.getByRole("dialog");
  await enter(dialog, { Operation: "add", Input: "4710" });
  await dialog.getByText("longhaul entity signal @counter@shop-07 add --hub=default").waitFor();
  await submit(dialog, {}, "Send");
  await page.locator(".payload").getByText("4711").waitFor();
  await page.goBack();
  expect(await page.getByLabel("Key begins with").inputValue()).toBe("shop-07");
  calm();
});

test("signal an entity, and delete it", async () => {
  const { page } = here;
  await page.goto("/hubs/default/entities");
  await page.getByRole("link", { name: "visits" }).click();
  await page.getByRole("button", { name: "Signal" }).click();
  await submit(page.getByRole("dialog"), { Operation: "add", Input: "4" }, "Send");
  await page.locator(".payload").getByText("7", { exact: true }).waitFor();
  await page.getByRole("button", { name: "Delete…" }).click();
  await submit(page.getByRole("dialog"), {}, "Delete");
  await page.getByRole("heading", { name: "Entities" }).waitFor();
  await expect(world.ask("entities/%40counter%40visits")).rejects.toThrow("404");
  calm();
});

test("create, edit and run an interval schedule", async () => {
  const { page } = here;
  await page.goto("/hubs/default/schedules");
  await page.getByRole("button", { name: "New schedule…" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Type").selectOption("interval");
  await submit(dialog, { "Schedule ID": "hourly", Orchestration: "failing_flow", Input: "5" }, "Create");
  await page.getByRole("link", { name: "hourly" }).click();
  await page.getByRole("button", { name: "Edit…" }).click();
  await submit(dialog, { Every: "2" }, "Save");
  await page.getByText("every 2 hours").waitFor();
  await page.getByRole("button", { name: "Run now…" }).click();
  await submit(dialog, {}, "Run now");
  await status(page, "Failed");
  await page.goBack();
  await page.getByRole("row", { name: /Failed.*refused the connection/ }).waitFor();
  calm();
});

test("create a cron schedule with a preview, and remove a setting", async () => {
  const { page } = here;
  await page.goto("/hubs/default/schedules");
  await page.getByRole("button", { name: "New schedule…" }).click();
  const dialog = page.getByRole("dialog");
  await enter(dialog, { "Cron expression": "0 0 30 2 *", "Time zone": "Asia/Tokyo" });
  await dialog.locator(".wrong", { hasText: "matches no future date" }).waitFor();
  await enter(dialog, { "Cron expression": "0 6 1 1 *" });
  await dialog.getByRole("status").getByText("-01-01 06:00:00+09:00").nth(4).waitFor();
  // The browser logs the rejected preview.
  expect(here.complaints.splice(0).filter((complaint) => !complaint.includes("400"))).toEqual([]);
  const settings = { "Schedule ID": "yearly", Orchestration: "failing_flow", Input: "5", Tags: "team=sales" };
  await submit(dialog, settings, "Create");
  await page
    .getByRole("row", { name: /yearly.*0 6 1 1 \* Asia\/Tokyo/ })
    .getByRole("link", { name: "yearly" })
    .click();
  await page.getByText("team=sales").waitFor();
  await page.getByRole("button", { name: "Edit…" }).click();
  await dialog.getByLabel("Overlap").selectOption("allow");
  await submit(dialog, { "Cron expression": "30 7 1 1 *", Input: "" }, "Save");
  await page.getByText("-01-01 07:30:00").first().waitFor();
  const stored = await world.ask<Schedule>("schedules/yearly");
  expect(stored).toMatchObject({ tags: { team: "sales" }, cron: { overlap: "allow", timeZone: "Asia/Tokyo" } });
  expect(stored.orchestrationInput).toBeUndefined();
  await page.getByRole("button", { name: "Backfill…" }).click();
  await enter(dialog, { From: "2019-06-01T00:00", To: "2020-06-01T00:00" });
  await dialog.getByRole("button", { name: "Backfill", exact: true }).click();
  await dialog.getByText("may have run already").waitFor();
  await submit(dialog, {}, "Backfill anyway");
  await page.getByTitle("yearly-2019-12-31T22:30:00Z").waitFor();
  expect(here.complaints.splice(0).filter((complaint) => !complaint.includes("409"))).toEqual([]);
});

test("pause, resume and delete a schedule", async () => {
  const { page } = here;
  await page.goto("/hubs/default/schedules");
  const row = page.getByRole("row", { name: /nightly/ });
  await row.getByText("every day").waitFor();
  for (const [verb, becomes] of [
    ["Pause", "Paused"],
    ["Resume", "Active"],
  ] as const) {
    await row.getByRole("button", { name: verb }).click();
    await submit(page.getByRole("dialog"), {}, verb);
    await row.getByText(becomes).waitFor();
  }
  await row.getByRole("button", { name: "Delete" }).click();
  await submit(page.getByRole("dialog"), {}, "Delete");
  await row.waitFor({ state: "detached" });
  calm();
});

test("make and delete a task hub", async () => {
  const { page } = here;
  await page.goto("/hubs");
  await page.getByRole("button", { name: "New hub" }).click();
  await submit(page.getByRole("dialog"), { Name: "staging" }, "Create");
  await page.getByRole("button", { name: "Delete staging" }).click();
  const hubs = async () =>
    ((await (await page.request.get("/api/v1/hubs")).json()) as HubList).items.map(({ name }) => name);
  await page.getByRole("dialog").getByRole("button", { name: "Delete" }).click({ force: true });
  expect(await hubs()).toContain("staging");
  await submit(page.getByRole("dialog"), { "Type “staging” to confirm": "staging" }, "Delete");
  await page.getByRole("link", { name: "staging" }).waitFor({ state: "detached" });
  await expect.poll(hubs).not.toContain("staging");
  calm();
});

test("hold work on a code mismatch, and return to the default", async () => {
  const { page } = here;
  const dialog = page.getByRole("dialog");
  const open = (setting: string) =>
    page.getByRole("button", { name: `${setting} on a code mismatch in default` }).click();
  const stored = async () => {
    const hub = (await (await page.request.get("/api/v1/hubs/default")).json()) as Hub;
    return [hub.onCodeMismatch, hub.overridesOnCodeMismatch];
  };
  await page.goto("/hubs");
  await open("Fail work");
  await dialog.getByText("which is “fail”").waitFor();
  await dialog.getByLabel("On a code mismatch").selectOption("hold");
  expect(await dialog.locator(".command code").innerText()).toBe("longhaul hub set default --on-code-mismatch=hold");
  await submit(dialog, {}, "Save");
  expect(await stored()).toEqual(["hold", true]);

  await open("Hold work");
  expect(await dialog.getByLabel("On a code mismatch").inputValue()).toBe("hold");
  await dialog.getByLabel("On a code mismatch").selectOption("default");
  await dialog.getByText("work that is held now is retried immediately").waitFor();
  await submit(dialog, {}, "Save");
  expect(await stored()).toEqual(["fail", undefined]);
  calm();
});

test("selected orchestrations in bulk, with the reason for each skipped one", async () => {
  const { page } = here;
  await page.goto(LIST);
  for (const id of ["invoices-1", "charge-1"]) await page.getByRole("checkbox", { name: `Select ${id}` }).check();
  await page.getByRole("region", { name: "Selected orchestrations" }).getByRole("button", { name: "Suspend" }).click();
  await page.getByRole("dialog").getByText("1 of 2 will be changed.").waitFor();
  await submit(page.getByRole("dialog"), {}, "Suspend");
  await page.getByText("1 of 2 changed").waitFor();
  await page.getByRole("button", { name: /1 skipped/ }).click();
  await page.getByText(/has already failed/i).waitFor();
  await world.reaches("invoices-1", "Suspended");
  calm();
});

test("all matches in bulk: counted, confirmed and canceled", { timeout: 600_000 }, async () => {
  const { page } = here;
  const many = 3_000;
  const scheduledStart = new Date(Date.now() + 864e5).toISOString();
  for (let begun = 0; begun < many; begun += 50)
    await Promise.all(
      Array.from({ length: 50 }, () => world.ask("orchestrations", { name: "fraud_check", scheduledStart })),
    );
  await page.goto(`${LIST}?q=${encodeURIComponent("name:fraud_check status:pending")}`);
  await page.getByRole("button", { name: "Batch job on all matches" }).click();
  await page.getByRole("menuitem", { name: "Terminate" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByText("3,000 of 3,000 will be changed").waitFor();
  const terminate = dialog.getByRole("button", { name: "Terminate" });
  expect(await terminate.getAttribute("aria-disabled")).toBe("true");
  await terminate.click({ force: true });
  expect((await world.ask<BatchList>("batches")).items.filter(({ action }) => action === "terminate")).toEqual([]);
  await submit(dialog, { "Type “default” to confirm": "default" }, "Terminate");
  await page.getByRole("button", { name: "Cancel" }).click();
  await page.getByText("canceled").waitFor();
  const { byStatus } = await world.ask<{ byStatus: { Pending?: number } }>("orchestrations/counts");
  expect(byStatus.Pending).toBeGreaterThan(0);
  await world.reaches("invoices-1", "Suspended");
  calm();
});

test("Back and Forward restore the filter, the page and the open tab", async () => {
  const { page } = here;
  await page.goto(LIST);
  await page.getByLabel("Filter", { exact: true }).fill("name:fraud_check");
  await page.keyboard.press("Enter");
  await page.locator(".chip").waitFor();
  const first = await page.locator("main tbody .row-link").first().innerText();
  await page.getByRole("button", { name: "Older" }).click();
  await page.getByText("Page 2").waitFor();
  const shown = page.locator("main tbody .row-link").first();
  await expect.poll(() => shown.innerText()).not.toBe(first);
  const second = await shown.innerText();
  await shown.click();
  await page.getByRole("link", { name: "History", exact: true }).click();
  await page.getByRole("region", { name: "History" }).waitFor();
  await page.goBack();
  await page.goBack();
  await expect.poll(() => shown.innerText()).toBe(second);
  await page.goBack();
  await expect.poll(() => shown.innerText()).toBe(first);
  await page.goForward();
  await page.goForward();
  await page.goForward();
  await page.getByRole("region", { name: "History" }).waitFor();
  calm();
});
