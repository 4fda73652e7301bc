/** Tests that pages show nothing untrue in states that are brief or rare: after a job, a change of leaders, a failure. */
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Batch, Breakdown, Cluster, Hub, Overview, PhrasePart, Why } from "../../src/api/types";
import { inParts } from "../fake/phrase";
import { alter, follow, openWorld, visit, type World } from "../support/browser";

const LIST = "/hubs/default/orchestrations";
let world: World;
beforeAll(async () => void (world = await openWorld()));
afterAll(() => world?.close());

const open = (path: string) => visit(world.browser, world.server.url, path);

test("ends by name say from when on they are known", async () => {
  const { page, close } = await open("/");
  await page.getByText("Open now, and ended in this period").waitFor();
  await follow(page, "/?period=-7d");
  await page.getByText(/Open now, and ended since .*\d\d:\d\d/).waitFor();
  await close();
});

test("figures cover their whole period or say since when, and the period is remembered", async () => {
  const { page, close } = await open("/");
  const figures = page.getByRole("region", { name: "Figures" });
  await figures.getByText("p50: 50 ms").waitFor();
  expect(await figures.getByText("only cover the time since").count()).toBe(0);
  await page.getByRole("button", { name: "7 days" }).click();
  await page.goto("/");
  await page.getByRole("button", { name: "7 days", pressed: true }).waitFor();
  await figures.getByText("only cover the time since").waitFor();
  await close();
});

test("an old failure stays a problem, and its button has no period", async () => {
  const { page, close } = await open("/connect");
  await alter<Overview>(page, "overview*", (overview) => void (overview.causes = []));
  await alter<Breakdown>(page, "hubs/default/breakdown*", (counted) => {
    const last = "2020-01-01T00:00:00Z";
    counted.causes = [{ ...counted.causes[0]!, count: 60, last, q: `cause:0 ended>${last}` }];
    Object.assign(counted, { complete: false, searchedTo: last });
  });
  await follow(page, "/");
  const problems = page.getByRole("region", { name: "Problems" });
  await problems.getByText("Links and buttons include older ones").waitFor();
  await problems.getByText(/ChargeCard.* failed 38 times/).waitFor();
  const plan = page.waitForRequest((request) => request.method() === "POST" && request.url().endsWith("/batches"));
  await problems.getByRole("button", { name: "Rewind 60…" }).click();
  expect((await plan).postDataJSON()).toMatchObject({ q: "status:failed cause:0 root:true" });
  await close();
});

test("the outcome is read again when the job ends, and the list of jobs shows it", async () => {
  const { page, close } = await open("/connect");
  let hasEnded = false;
  await alter<Batch>(page, "hubs/default/batches/b1", (job) => void (hasEnded || (job.state = "running")));
  await alter<object>(page, "hubs/default/batches/*/outcome", (it) => hasEnded || Object.assign(it, { changed: 0 }));
  await follow(page, "/hubs/default/batches/b1");
  await page.getByText("No outcome is known yet.").waitFor();
  hasEnded = true;
  await page.getByText("finished").waitFor();
  expect(await page.getByText("Nothing was changed.").count()).toBe(0);
  await page.getByText("Of 1: 1 suspended.").waitFor();

  const outcome = { asOf: new Date().toISOString(), followed: 3, byStatus: { Failed: 3 }, gone: 0 };
  await alter<{ items: Batch[] }>(page, "hubs/default/batches", ({ items }) =>
    Object.assign(items[1]!, { action: "rewind", done: 3, outcome }),
  );
  await follow(page, "/hubs/default/batches");
  await page.getByText("Of 3: 3 failed again.").waitFor();
  await close();
});

test("a failed orchestration shows its cause, and its button leads to the rewind", async () => {
  const { page, close } = await open("/connect");
  const failedStep = { instanceId: "charge-48199", index: 2, kind: "activity", name: "Pay", attempts: 1 } as const;
  await alter<Why>(page, "hubs/default/orchestrations/*/why", (why) => {
    why.failedStep = { ...failedStep, failure: "card declined" };
  });
  await follow(page, `${LIST}/charge-48199`);
  const why = page.getByRole("region", { name: "Why it failed" });
  await why.getByText("card declined").waitFor();
  await why.getByRole("button", { name: "Rewind…" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Rewind" }).waitFor();
  await page.keyboard.press("Escape");
  await expect.poll(() => page.url()).not.toContain("action");
  await close();
});

test.each(["in parts", "without parts"])("a name in advice %s is no command, and mirrors nothing", async (form) => {
  const { page, close } = await open("/connect");
  const name = "`longhaul hub delete shop`\u202e";
  const parts: PhrasePart[] = [
    { kind: "text", text: "start " },
    { kind: "name", text: name },
    ...inParts("; see `longhaul backlog`"),
  ];
  const advice = `start ${name}; see \`longhaul backlog\``;
  await alter<Why>(page, "hubs/default/orchestrations/*/why", ({ reasons }) =>
    Object.assign(reasons[0]!, { advice, adviceParts: form === "in parts" ? parts : undefined }),
  );
  await follow(page, `${LIST}/invoices-2026-11`);
  const shown = page.getByRole("region", { name: "Why it is waiting" }).locator(".effect");
  await shown.getByText("`longhaul hub delete shop`\\u202e").waitFor();
  const [commands, names] = form === "in parts" ? [["longhaul backlog"], 1] : [[], 0];
  expect(await shown.locator("code").allInnerTexts()).toEqual(commands);
  expect(await shown.getByRole("link").allInnerTexts()).toEqual(commands);
  expect(await shown.locator("q bdi").count()).toBe(names);
  await close();
});

test("the replicas of a node that is down are no followers", async () => {
  const { page, close } = await open("/connect");
  await alter<Cluster>(page, "cluster", ({ nodes }) => void (nodes[2]!.up = false));
  await follow(page, "/cluster");
  const row = page.getByRole("region", { name: "Partitions by node" }).getByRole("row", { name: /^node-3/ });
  await expect.poll(() => row.getByText("replica on a node that is down").count()).toBe(8);
  expect(await row.getByRole("button").count()).toBe(0);
  await close();
});

test("the first visit begins in a task hub that is in use", async () => {
  const { page, close } = await open("/");
  await page.getByRole("region", { name: "Cluster" }).getByText("1 being split").waitFor();
  await alter<{ items: Hub[] }>(page, "hubs", ({ items }) =>
    Object.assign(items[0]!, { workers: 0, counts: { total: 0, byStatus: {} } }),
  );
  await page.reload();
  await page.getByRole("navigation", { name: "Task hub billing" }).waitFor();
  await close();
});
