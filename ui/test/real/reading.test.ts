/** Tests that untidy runs of the Python SDK are easy to read on a small laptop. */
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { visit } from "../support/browser";
import { expectUsable } from "../support/layout";
import { startWorker } from "../support/longhaul";
import { openReal, type RealWorld } from "../support/real";

let world: RealWorld;
let endWorker: () => Promise<void>;

async function run(name: string, instanceId: string, status: string, input?: unknown) {
  await world.ask("orchestrations", { name, instanceId, input });
  await world.reaches(instanceId, status);
}

beforeAll(async () => {
  world = await openReal(null);
  endWorker = await startWorker(world.server.endpoint, [], "", "reading.py");
  await run("billing", "billing", "Failed", ["eu", "in", "us"]);
}, 300_000);
afterAll(async () => {
  await endWorker?.();
  await world?.close();
});

const open = (path: string) =>
  visit(world.browser, world.server.url, `/hubs/default/${path}`, { width: 1366, height: 650 });

test("both errors are named, each starts with the user's frame, and ten rows fit beside them", async () => {
  const { page, complaints, close } = await open("orchestrations/billing");
  const verdict = page.getByRole("region", { name: "Why it failed" });
  await verdict.getByText("ZeroDivisionError").waitFor();
  await verdict.getByText("KeyError").waitFor();
  const other = verdict.getByRole("list", { name: "Other failures" });
  await other.getByRole("link").click();
  const drawer = page.getByRole("region", { name: "Selected step" });
  await drawer.locator(".failed", { hasText: await other.locator("code b").innerText() }).waitFor();
  const shown = await drawer.locator(".errors").innerText();
  expect(shown.split("\n")[1]).toMatch(/reading\.py", line \d+, in fetch_rate$/);
  expect(shown).not.toContain("site-packages");
  const timeline = await page.getByRole("region", { name: "Timeline" }).boundingBox();
  const row = await page.locator("li.step").first().boundingBox();
  // The axis is as high as a row.
  expect(timeline!.height / row!.height - 1).toBeGreaterThanOrEqual(10);
  await expectUsable(page, "KeyError");
  expect(complaints).toEqual([]);
  await close();
});

test("the search finds a step in a closed sub-orchestration", async () => {
  const { page, complaints, close } = await open("orchestrations/billing");
  await page.getByLabel("Find a step or input").fill("us-invoice-2");
  await page.getByRole("button", { name: /^Completed write_invoice.*us-invoice-2/ }).click();
  await page.getByRole("region", { name: "Selected step" }).getByText("us-invoice-2").waitFor();
  expect(await page.locator("li.step").count()).toBe(2);
  await page.getByLabel("Find a step or input").fill("nothing like it");
  await page.getByText("No step matches.").waitFor();
  expect(complaints).toEqual([]);
  await close();
});

test("the flow opens fitted, and can be fitted again", async () => {
  const { page, close } = await open("orchestrations/billing?tab=flow");
  await page.getByText("Failed here").waitFor();
  const isCut = () =>
    page.locator(".canvas").evaluate((it) => it.scrollWidth > it.clientWidth || it.scrollHeight > it.clientHeight);
  await expect.poll(isCut).toBe(false);
  await page.getByRole("button", { name: "Zoom in" }).click();
  await expect.poll(isCut).toBe(true);
  await page.getByRole("button", { name: "Fit to window" }).click();
  await expect.poll(isCut).toBe(false);
  await close();
});

test("a polling loop is one row and one box", async () => {
  await run("polling", "polling", "Completed");
  const { page, close } = await open("orchestrations/polling");
  await page.getByText("Loop × 8: check_export, Timer").waitFor();
  expect(await page.locator("li.step").count()).toBe(1);
  await page.getByRole("link", { name: "Flow" }).click();
  await page.locator(".box", { hasText: "Loop × 8" }).click();
  await page.getByRole("button", { name: /^\d+ more$/ }).click();
  await expect.poll(() => page.locator(".box").count()).toBe(15);
  await close();
});

test("a fan-out that a rewind has repaired has no failed step", async () => {
  await run("album", "album", "Failed");
  await world.ask("orchestrations/album/rewind", {});
  await world.reaches("album", "Completed");
  const { page, close } = await open("orchestrations/album");
  expect(await page.locator("li.step .summary").innerText()).toBe("6 completed, 1 after retries");
  await close();
});

test("an approval with a deadline mentions the event, and its name is suggested", async () => {
  await run("approval", "approved", "Running");
  await world.ask("orchestrations/approved/raise-event", { name: "manager_approval" });
  await world.reaches("approved", "Completed");
  await run("approval", "waiting", "Running");
  const { page, close } = await open("orchestrations/waiting");
  await page.getByRole("heading", { name: "Waiting for an event or a timer" }).waitFor();
  await page.getByText("due in 14 days").waitFor();
  await page.getByRole("button", { name: "Raise event…" }).click();
  await page.getByRole("button", { name: "manager_approval" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Raise", exact: true }).click();
  await world.reaches("waiting", "Completed");
  await close();
});

async function openSession(key: string, text: string) {
  const session = `agents/${encodeURIComponent(`@dafx-v2-echo@${key}`)}`;
  await world.ask(`${session}/message`, { text });
  await vi.waitFor(() => world.ask(session), { timeout: 60_000, interval: 200 });
  return open(session);
}

test("an agent's Markdown is rendered, but can neither run nor load anything", async () => {
  const { page, complaints, close } = await openSession(
    "markdown",
    [
      "## Parcel",
      "It is **on its way** &amp; [tracked](https://example.invalid/t).",
      "1. `packed`\n2. shipped",
      "| Item | Price |\n|---|--:|\n| Kettle | 45 |",
      "![logo](https://example.invalid/logo.png) <img src=x onerror=alert(1)> [one](javascript:alert(1))",
      "[two](java&#115;cript:alert(1)) [three](/api/v1/hubs)",
      "<script>alert(1)</script>",
    ].join("\n\n"),
  );
  const reply = page.locator(".markdown");
  await reply.locator("strong", { hasText: "on its way" }).waitFor();
  await reply.getByRole("cell", { name: "Kettle" }).waitFor();
  expect(await reply.innerText()).toMatch(/way & tracked[^]*<script>alert\(1\)<\/script>/);
  expect(await reply.locator("img, script").count()).toBe(0);
  expect(await reply.locator("a").evaluateAll((links) => links.map((it) => it.getAttribute("href")))).toEqual([
    "https://example.invalid/t",
    "https://example.invalid/logo.png",
  ]);
  await page.getByPlaceholder("Send a message to echo").waitFor();
  await expectUsable(page, "Kettle");
  expect(complaints).toEqual([]);
  await close();
});

test("a session that is stored externally is listed, and says so", async () => {
  const { page, complaints, close } = await openSession("long", "blob:v1:payloads:7");
  await page.getByRole("navigation", { name: "Sessions" }).getByText("Stored externally").waitFor();
  await page.getByText("large payload store").waitFor();
  expect(complaints).toEqual([]);
  await close();
});
