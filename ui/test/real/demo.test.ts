/** Follows a newcomer through the demo: its pages, its agent, and the way from the overview to a failed step and its repair. */
import type { Browser } from "playwright-core";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { findings } from "../support/axe";
import { launch, visit } from "../support/browser";
import { expectUsable } from "../support/layout";
import { type Longhaul, startLonghaul } from "../support/longhaul";

const HUB = "/hubs/demo";
/** Time after which the demo's corrupt picture can be read, in milliseconds. */
const CORRUPT_MS = 20_000;
let server: Longhaul;
let browser: Browser;
let failedAt: number;
let worker: string;

beforeAll(async () => {
  [server, browser] = await Promise.all([startLonghaul(process.env.LONGHAUL_BIN!, {}, ["--demo"]), launch()]);
  const read = async () => (await fetch(`${server.url}/api/v1${HUB}/orchestrations/import`)).json();
  await vi.waitFor(async () => expect(await read()).toMatchObject({ status: "Failed" }), {
    timeout: 60_000,
    interval: 200,
  });
  failedAt = Date.now();
  worker = (await (await fetch(`${server.url}/api/v1${HUB}/workers`)).json()).items[0].id;
}, 300_000);
afterAll(() => Promise.all([browser?.close(), server?.close()]));

test.each([
  ["overview", "/?hub=demo", "import_catalog"],
  ["timeline", `${HUB}/orchestrations/import`, "of attempt 3"],
  ["flow", `${HUB}/orchestrations/import?tab=flow`, "Failed here"],
  ["input and output", `${HUB}/orchestrations/import?tab=payloads`, "acme"],
  ["agents", `${HUB}/agents`, "tokens"],
  ["session", `${HUB}/agents/%40dafxshopkeeper%40ada`, "look_up_price"],
  ["schedule", `${HUB}/schedules/clean-up`, "every minute"],
  ["worker", `${HUB}/workers/WORKER`, "resize"],
  ["task queue", `${HUB}/queues/payments`, "dispatched"],
])("%s: accessible in both themes, and usable on a phone", async (_, path, shows) => {
  const { page, complaints, close } = await visit(browser, server.url, path.replace("WORKER", worker));
  await expectUsable(page, shows);
  expect(complaints).toEqual([]);
  await close();
});

test("an agent answers a message, and its session is deleted", async () => {
  const { page, complaints, close } = await visit(browser, server.url, `${HUB}/agents/%40dafxshopkeeper%40grace`);
  await page.getByLabel("Message", { exact: true }).fill("How much is a kettle?");
  await page.keyboard.press("Control+Enter");
  await page
    .getByRole("log", { name: "Transcript" })
    .getByText(/the kettle costs/)
    .waitFor();
  await page.getByRole("button", { name: "Delete session…" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
  await page.getByRole("heading", { name: "Agents" }).waitFor();
  await page.getByText("grace").first().waitFor({ state: "detached" });
  expect(complaints).toEqual([]);
  await close();
});

test("from the overview to the failed step, three levels down, to its repair", { retry: 0 }, async () => {
  const { page, complaints, close } = await visit(browser, server.url, "/?hub=demo");
  await page
    .getByRole("region", { name: "Problems" })
    .getByRole("link", { name: /import_catalog.*resize/ })
    .click();
  const verdict = page.getByRole("region", { name: "Why it failed" });
  await verdict.getByRole("heading", { name: /resize.* failed after 3 attempts/ }).waitFor();
  expect(await verdict.getByRole("link").allInnerTexts()).toEqual([
    "import",
    "import_shelf",
    "import_pictures",
    "resize #77",
  ]);
  await page.getByRole("button", { name: /resize × 120 1 failed/ }).waitFor();
  expect(await page.locator("li.step").count()).toBeLessThan(15);

  const step = page.getByRole("region", { name: "Selected step" });
  await step.getByText("mugs-077.jpg is corrupt").waitFor();
  await step.locator(".payload").getByText("mugs-077.jpg").waitFor();
  expect(await step.getByRole("link", { name: "demo-shop" }).count()).toBe(3);

  await page.waitForTimeout(Math.max(0, failedAt + CORRUPT_MS - Date.now()));
  await verdict.getByText("1 activity runs again").waitFor();
  await verdict.getByRole("button", { name: "Rewind…" }).click();
  await page.getByRole("dialog").getByText("will run again").waitFor();
  expect(await findings(page)).toEqual([]);
  await page.getByRole("dialog").getByRole("button", { name: "Rewind" }).click();
  await page.locator(".head .pill", { hasText: "Completed" }).waitFor();
  expect(complaints).toEqual([]);
  await close();
});
