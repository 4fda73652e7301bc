/** Checks the clock of a task hub on a real server that skips time. */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { visit } from "../support/browser";
import { expectUsable } from "../support/layout";
import { openReal, type RealWorld } from "../support/real";

let world: RealWorld;
beforeAll(async () => {
  world = await openReal(null, {}, ["--ephemeral", "--skip-time"]);
}, 300_000);
afterAll(() => world?.close());

test("the pages of a task hub show how far its clock is ahead", { retry: 0, timeout: 300_000 }, async () => {
  await world.ask("advance", { by: "47h" });
  await world.ask("orchestrations", { name: "order", instanceId: "order-1" });
  for (const address of ["/hubs/default/orchestrations", "/hubs/default/orchestrations/order-1"]) {
    const { page, complaints, close } = await visit(world.browser, world.server.url, address);
    onTestFinished(close);
    await expectUsable(page, "The clock of this task hub is 1 day 23 h ahead");
    expect(complaints).toEqual([]);
  }
});
