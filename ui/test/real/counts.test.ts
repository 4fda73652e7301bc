/**
 * Tests with a real server and random instances that each count equals the rows behind its link, and the number that a
 * batch job would take. LONGHAUL_TEST_SEED chooses other instances.
 */
import type { Locator, Page } from "playwright-core";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import type { Attention, Backlog, Orchestrations } from "../../src/api/types";
import { generator } from "../fake/instances";
import { follow, visit } from "../support/browser";
import { openReal, type RealWorld } from "../support/real";

const SEED = Number(process.env.LONGHAUL_TEST_SEED ?? 1);
/** With their sub-orchestrations, they fit on one page of the list. */
const INSTANCES = 28;
const LIST = "/hubs/default/orchestrations";
let world: RealWorld;

beforeAll(async () => {
  world = await openReal([], { LONGHAUL_ATTENTION__WAITING_AFTER: "1s" });
  const random = generator(SEED);
  const suspended: string[] = [];
  let unknown = 0;
  for (let n = 0; n < INSTANCES; n += 1) {
    // The errors share their longest parts, or differ only in a number.
    const errors = [
      `carrier refused parcel ${n}: no truck`,
      `carrier refused parcel ${n}: bad address`,
      "HTTP 402",
      "HTTP 503",
    ];
    const draw = random();
    const plan = draw < 0.6 ? { error: errors[Math.floor(random() * errors.length)] } : { waits: draw < 0.8 };
    const [instanceId, isUnknown] = [`${random() < 0.5 ? "a" : "b"}-${n}`, random() < 0.1];
    const input = random() < 0.35 ? { child: plan } : plan;
    await world.ask("orchestrations", { name: isUnknown ? "unknown_flow" : "planned_flow", instanceId, input });
    if (isUnknown) unknown += 1;
    else if ("waits" in plan && plan.waits && random() < 0.5) suspended.push(instanceId);
  }
  const settles = (check: () => Promise<void>) => vi.waitFor(check, { timeout: 60_000, interval: 200 });
  await settles(async () => {
    expect(await world.ask("orchestrations/charge-1")).toMatchObject({ status: "Failed" });
    const { items } = await world.ask<Backlog>("backlog");
    expect(items.filter((row) => row.workers > 0 && row.queued + row.out > 0)).toEqual([]);
  });
  for (const id of suspended) await world.ask(`orchestrations/${id}/suspend`, {});
  // The worker's own invoices-1 needs attention, too.
  await settles(async () =>
    expect((await world.ask<Attention>("attention")).total).toBe(unknown + suspended.length + 1),
  );
}, 300_000);
afterAll(() => world?.close());

/** Follows each link on a page, and compares the rows with the first number in the link or, if `inRow`, in its row. */
async function compare(page: Page, path: string, links: Locator, { inRow = false, inBulk = false } = {}) {
  const rows = page.getByRole("region", { name: "Orchestrations", exact: true }).locator("tbody tr");
  await follow(page, path);
  await links.first().waitFor();
  for (let at = 0; at < (await links.count()); at += 1) {
    const link = links.nth(at);
    const counter = inRow ? link.locator("xpath=ancestor::tr/td[1]") : link;
    await expect.poll(() => counter.innerText()).toMatch(/\d/);
    const shown = Number(/\d+/.exec(await counter.innerText())![0]);
    const about = `seed ${SEED}, ${path}, ${await link.innerText()}`;
    await link.click();
    // Until the new list has loaded, the page shows the previous one. A page that is opened anew has none.
    const { pathname, search } = new URL(page.url());
    await follow(page, "/connect");
    await page.getByRole("heading", { name: "Connect" }).first().waitFor();
    await follow(page, pathname + search);
    await page.locator(".pager, .empty").first().waitFor();
    expect(await rows.count(), about).toBe(shown);
    if (inBulk) {
      await page.getByRole("button", { name: /^(Rewind|Resume|Terminate) all matches…/ }).click();
      await page.getByRole("dialog").getByText(`${shown} of ${shown} will be changed`).waitFor();
      await page.keyboard.press("Escape");
    }
    await follow(page, "/connect");
    await page.getByRole("heading", { name: "Connect" }).first().waitFor();
    await follow(page, path);
    await links.first().waitFor();
  }
}

const table = (page: Page, name: string) => page.getByRole("region", { name, exact: true });
const NUMBER = { name: /^\d+$/ };

test("the counts of the overview and of the task hubs", async () => {
  const { page, complaints, close } = await visit(world.browser, world.server.url, "/");
  const counts = table(page, "Problems").getByRole("link", { name: /^\d+ instances?$/ });
  await compare(page, "/", counts, { inBulk: true });
  await compare(page, "/?period=today", counts.first());
  await compare(page, "/", table(page, "Orchestrations by name").getByRole("link", NUMBER));
  await compare(page, "/hubs", table(page, "Task hubs").getByRole("link", NUMBER));
  expect(complaints).toEqual([]);
  await close();
});

test("the counts of the list, with and without a filter and sub-orchestrations", async () => {
  const { page, complaints, close } = await visit(world.browser, world.server.url, LIST);
  const statuses = page.getByRole("group", { name: "Status" }).getByRole("button");
  const causes = table(page, "Causes of failures").locator(".cause");
  await compare(page, `${LIST}?q=a-&sort=-ended`, statuses);
  await compare(page, `${LIST}?q=-error:truck&children=true`, statuses);
  await compare(page, `${LIST}?q=b-&group=cause`, causes, { inRow: true });
  await compare(page, `${LIST}?children=true&group=cause`, causes, { inRow: true, inBulk: true });
  await compare(page, `${LIST}?q=attention:any`, table(page, "Reasons for attention").locator(".reason a"), {
    inRow: true,
    inBulk: true,
  });
  await compare(page, `${LIST}?q=a-`, page.getByRole("button", { name: /^Needs attention/ }));
  expect(complaints).toEqual([]);
  await close();
});

test("the server accepts each example of a term, and reads local times in the reader's zone", async () => {
  const { page, complaints, close } = await visit(world.browser, world.server.url, LIST, { zone: "Asia/Kathmandu" });
  const filter = page.getByLabel("Filter", { exact: true });
  await page.getByRole("button", { name: "Filter syntax" }).click();
  const examples = await page.getByRole("menuitem").locator(".mono").allInnerTexts();
  await page.getByRole("menuitem").first().click();
  expect(await filter.inputValue()).toBe(examples[0]);
  for (const example of examples) await world.ask(`orchestrations?q=${encodeURIComponent(example)}`);

  // In UTC, this time is hours ahead.
  const local = new Date(Date.now() + (5 * 60 + 45 - 60) * 60_000).toISOString().slice(0, 16);
  await follow(page, `${LIST}?q=${encodeURIComponent(`name:unknown_flow,planned_flow created>${local}`)}`);
  await page.locator(".pager").getByText(`${INSTANCES} orchestrations`).waitFor();
  await page.getByRole("button", { name: `All ${INSTANCES}` }).waitFor();
  await page.getByRole("button", { name: "Batch job on all matches…" }).click();
  await page.getByRole("menuitem", { name: "Purge" }).click();
  await page.getByRole("dialog").getByText(`of ${INSTANCES} will be changed`).waitFor();
  expect(complaints).toEqual([]);
  await close();
});

// It changes instances, so it comes last.
test("a batch job on all causes but one changes exactly the listed instances", { retry: 0 }, async () => {
  const { page, complaints, close } = await visit(world.browser, world.server.url, `${LIST}?group=cause`);
  const failed = async () =>
    (await world.ask<Orchestrations>("orchestrations?q=status:failed&root=true")).items.map((row) => row.instanceId);
  const before = await failed();
  const cause = table(page, "Causes of failures").locator("tbody tr").first();
  const spared = Number(/\d+/.exec(await cause.locator("td").first().innerText())![0]);
  await cause.getByRole("button", { name: "All but this" }).click();
  const ids = table(page, "Orchestrations").locator("tbody tr").getByRole("link");
  await expect.poll(() => ids.count()).toBe(before.length - spared);
  const listed = await ids.allInnerTexts();

  await page.getByRole("button", { name: "Batch job on all matches…" }).click();
  await page.getByRole("menuitem", { name: "Purge" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByText(`${listed.length} of ${listed.length} will be changed`).waitFor();
  await world.ask("orchestrations", { name: "planned_flow", instanceId: "late", input: { error: "too late" } });
  await expect.poll(failed).toContain("late");
  await dialog.getByLabel("Type “default” to confirm").fill("default");
  await dialog.getByRole("button", { name: "Purge" }).click();
  await page.getByText("finished", { exact: true }).waitFor();
  expect(await failed(), `seed ${SEED}`).toEqual(["late", ...before.filter((id) => !listed.includes(id))]);
  expect(complaints).toEqual([]);
  await close();
});
