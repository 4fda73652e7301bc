/** Tests that a read-only server disables all buttons for changes, with the reason. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { openWorld, visit, type World } from "../support/browser";

let world: World;
beforeAll(async () => {
  world = await openWorld();
  world.server.shop.readOnly = true;
});
afterAll(() => world?.close());

const HUB = "/hubs/default";
const CHANGES: [path: string, buttons: string[]][] = [
  [`${HUB}/orchestrations`, ["Start…"]],
  [`${HUB}/orchestrations/order-48213`, ["Raise event…", "Suspend…", "Cancel…", "Terminate…"]],
  [`${HUB}/orchestrations/charge-48199`, ["Rewind…", "Restart…"]],
  [`${HUB}/entities?name=counter`, ["Delete all of this name…"]],
  [`${HUB}/entities/%40customer%40nordlicht-bikes`, ["Signal…"]],
  [`${HUB}/schedules`, ["Pause", "Resume", "Delete"]],
  [`${HUB}/queues`, ["Pause task hub…", "New task queue…", "Pause payments", "Resume mail", "Edit payments"]],
  [`${HUB}/queues/payments`, ["Pause", "Edit", "Delete"]],
  ["/hubs", ["New hub…", "Fail work on a code mismatch in billing", "Pause billing", "Delete billing"]],
  ["/cluster", ["Drain node-1", "Remove node-1"]],
];

for (const [path, buttons] of CHANGES) {
  test(path, async () => {
    const { page, complaints, close } = await visit(world.browser, world.server.url, path);
    for (const name of buttons) {
      const button = page.getByRole("button", { name, exact: true }).first();
      await expect.poll(() => button.getAttribute("aria-disabled")).toBe("true");
      await button.focus();
      await page.getByRole("tooltip").getByText("This server is read only.").waitFor();
      await page.keyboard.press("Escape");
    }
    expect(complaints).toEqual([]);
    await close();
  });
}

test("the rest of the menu, batch jobs and partitions", async () => {
  const { page, close } = await visit(world.browser, world.server.url, `${HUB}/orchestrations/order-48213`);
  await page.getByRole("button", { name: "More" }).click();
  for (const item of await page.getByRole("menuitem").filter({ hasNotText: "Compare" }).all())
    expect(await item.getAttribute("aria-disabled")).toBe("true");
  await page.goto(`${HUB}/orchestrations/charge-48199`);
  await page.getByRole("button", { name: "More", exact: true }).click();
  const purge = page.getByRole("menuitem", { name: "Purge" });
  await purge.getByText("This server is read only.").waitFor();
  expect(await purge.getAttribute("aria-disabled")).toBe("true");
  await page.goto(`${HUB}/orchestrations`);
  await page.getByRole("checkbox", { name: "Select tenant-aurora" }).check();
  const bulk = page.getByRole("region", { name: "Selected orchestrations" });
  expect(await bulk.getByRole("button", { name: "Purge" }).getAttribute("aria-disabled")).toBe("true");
  await page.goto("/cluster");
  await page.getByRole("region", { name: "Partitions by node" }).waitFor();
  expect(await page.getByRole("button", { name: /leader of partition/ }).count()).toBe(0);
  await close();
});
