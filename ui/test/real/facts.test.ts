/** Tests with the demo what the pages say about a run's past and failure, about throughput and about nodes. */
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { launch, visit } from "../support/browser";
import { expectUsable, misfits } from "../support/layout";
import { type Longhaul, startLonghaul } from "../support/longhaul";
import { FOREIGN } from "../support/pages";

const HUB = "/hubs/demo";
const LIST = `${HUB}/orchestrations`;
let server: Longhaul;
let browser: Browser;

async function ask(path: string, body?: object, key?: string): Promise<Record<string, string>> {
  const response = await fetch(`${server.url}/api/v1${path}`, {
    headers: { "content-type": "application/json", ...(key && { authorization: `Bearer ${key}` }) },
    ...(body && { method: "POST", body: JSON.stringify(body) }),
  });
  const text = await response.text();
  expect(response.ok, text).toBe(true);
  return JSON.parse(text || "{}");
}

async function open(path: string, width = 1440): Promise<Page> {
  const { page, close } = await visit(browser, server.url, path, { width });
  onTestFinished(close);
  return page;
}

const past = (page: Page) => expect.poll(() => page.getByRole("list", { name: "Past changes" }).textContent());
const verdict = (page: Page) => page.getByRole("region", { name: "Why it failed" });

beforeAll(async () => {
  [server, browser] = await Promise.all([startLonghaul(process.env.LONGHAUL_BIN!, {}, ["--demo"]), launch()]);
  await vi.waitFor(async () => expect((await ask(`${LIST}/import`)).status).toBe("Failed"), {
    timeout: 60_000,
    interval: 200,
  });
}, 300_000);
afterAll(() => Promise.all([browser?.close(), server?.close()]));

test("an instance says that it has continued as new", async () => {
  const page = await open(`${LIST}/customers?tab=flow`);
  await past(page).toMatch(/^It continued as new .* Its earlier steps and history are not kept\.$/);
  await page.getByRole("region", { name: "Flow" }).getByText("Continued as new").waitFor();
});

test("an instance names the caller of its latest change, and the reason stays text", { retry: 0 }, async () => {
  const { secret } = await ask("/keys", { name: "on-call", role: "admin", hubs: [] });
  const page = await open(`${LIST}/audit`);
  await page.getByRole("region", { name: "Timeline" }).waitFor();
  expect(await page.getByRole("list", { name: "Past changes" }).count()).toBe(0);

  await ask(`${LIST}/audit/suspend`, { reason: "<img src=x> \u202e`lunch`" }, secret);
  await past(page).toMatch(/^It was suspended .* by .*on-call.*: <img src=x> \\u202e`lunch`$/);
  expect(await page.locator(`${FOREIGN}, .past code`).count()).toBe(0);
  await expectUsable(page, "It was suspended");

  await ask(`${LIST}/audit/resume`, {});
  await past(page).toMatch(/^It was resumed (now|.* ago)\.$/);
  await ask(`${LIST}/audit/terminate`, { reason: "a duplicate" }, secret);
  await past(page).toMatch(/^It was terminated .* by .*on-call/);
  await page.getByRole("region", { name: "Why it ended" }).getByText("a duplicate").waitFor();
});

test("the code of an orchestration is blamed only if its history can be read", async () => {
  const { instanceId } = await ask(LIST, { name: "order", input: "no order" });
  const page = await open(`${LIST}/${instanceId}`);
  await verdict(page).getByRole("heading", { name: "order failed in its own code" }).waitFor();
  for (const unreadable of ["steps", "why"]) {
    await page.route(`**/${unreadable}`, (route) => route.fulfill({ status: 500 }));
    await page.reload();
    await page.getByRole("alert").waitFor();
    expect(await verdict(page).getByRole("heading").innerText()).toBe("order failed");
  }
});

test("the steps of an ended run are read once, and the boxes of a group have their inputs", async () => {
  const page = await open(`${LIST}/import?tab=flow`);
  const reads = (path: string) =>
    page.evaluate((url) => performance.getEntriesByName(url).length, `${server.url}/api/v1${LIST}/${path}`);
  await page
    .getByRole("region", { name: "Flow" })
    .getByRole("button", { name: /#77.*mugs-077\.jpg/ })
    .waitFor();
  // The second one follows the first live event.
  await expect.poll(() => reads("import")).toBeGreaterThan(1);
  expect([await reads("import/steps"), await reads("import/why")]).toEqual([1, 1]);
});

test("the wheel with Ctrl zooms the timeline instead of the page", async () => {
  const page = await open(`${LIST}/import`);
  const reachesBrowser = await page
    .getByRole("region", { name: "Timeline" })
    .evaluate((it) =>
      it.dispatchEvent(new WheelEvent("wheel", { ctrlKey: true, deltaY: -1, bubbles: true, cancelable: true })),
    );
  expect(reachesBrowser).toBe(false);
  await page.getByLabel("Visible part").waitFor();
});

test("the overview counts started and failed instances", async () => {
  const page = await open("/?hub=demo");
  await expect
    .poll(() => page.getByRole("region", { name: "Figures" }).textContent())
    .toMatch(/^Started[1-9].*Failed or terminated[1-9]/);
});

test("a node has a card with the use of its disk", async () => {
  const card = (await open("/cluster")).getByRole("region", { name: "Nodes" }).getByRole("listitem");
  const percent = await card.getByRole("meter").getAttribute("aria-valuenow");
  expect(await card.innerText()).toMatch(new RegExp(`active\\s+Disk ${percent}%\\s+.* free of `));
});

test.each([
  ["Orchestrations", LIST, ["", "Status", "Instance", "Created ↓"]],
  ["Task queues", `${HUB}/queues`, ["Task queue", "Running", "Waiting", "Held by"]],
])("%s: a table with its header on a phone", async (name, path, titles) => {
  const page = await open(path, 390);
  const table = page.getByRole("region", { name, exact: true });
  await expect.poll(() => table.getByRole("columnheader").allInnerTexts()).toEqual(titles);
  expect(await table.evaluate((it) => it.scrollWidth - it.clientWidth)).toBe(0);
  expect(await misfits(page)).toEqual([]);
});
