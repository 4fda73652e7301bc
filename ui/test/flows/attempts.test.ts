/** Tests the times of attempts in the drawer of a step. A queue time is shown only if it is known. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { openWorld, visit, type World } from "../support/browser";

let world: World;
beforeAll(async () => void (world = await openWorld()));
afterAll(() => world?.close());

async function openStep(id: string, event: number) {
  const here = await visit(world.browser, world.server.url, `/hubs/default/orchestrations/${id}?event=${event}`);
  const attempts = here.page.getByRole("region", { name: "Attempts" });
  return { ...here, attempts, times: () => attempts.locator("td.number").allInnerTexts() };
}

test("each attempt has its queue time and its time at the worker", async () => {
  const { attempts, times, close } = await openStep("order-48213", 5);
  await expect.poll(times).toEqual(["14 ms", "850 ms", "12 ms", "1.90 s"]);
  expect(await attempts.locator("th.number").allTextContents()).toEqual(["Queued", "Execution"]);
  await close();
});

test("an attempt whose start is not known has only its whole time", async () => {
  const { times, close } = await openStep("ship-17", 2);
  await expect.poll(times).toEqual(["905 ms in total"]);
  await close();
});

test("a finished attempt that an earlier worker has had has no queue time", async () => {
  const result = world.server.shop.find("order-48213").events[4]!;
  result.redelivered = false;
  const { page, times, close } = await openStep("order-48213", 2);
  await expect.poll(times).toEqual(["9 ms", "64 ms"]);
  result.redelivered = true;
  await page.reload();
  await expect.poll(times).toEqual(["73 ms in total"]);
  await close();
});

test.each([
  ["a running attempt that a new leader has taken over", "at-worker", { takenOver: true }],
  ["a running attempt that an earlier worker has had", "at-worker", { redelivered: true }],
  ["a queued attempt that an earlier worker has had", "queued", { redelivered: true }],
])("%s has no queue time", async (_, state, doubt) => {
  const item = world.server.shop.find("tenant-aurora").pending[0]!;
  Object.assign(item, { state, takenOver: undefined, redelivered: undefined });
  const { times, close } = await openStep("tenant-aurora", 5);
  await expect.poll(times).toHaveLength(2);
  Object.assign(item, doubt);
  await expect.poll(times).toEqual([expect.stringMatching(/ in total$/)]);
  await close();
});
