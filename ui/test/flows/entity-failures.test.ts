/** Tests how the failures and the size of an entity are shown. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { openWorld, visit, type World } from "../support/browser";

let world: World;
beforeAll(async () => void (world = await openWorld()));
afterAll(() => world?.close());

test("the overview leads to an entity that has dropped signals, whose page and row show its size", async () => {
  const { page, complaints, close } = await visit(world.browser, world.server.url, "/");
  await page
    .getByRole("region", { name: "Problems" })
    .getByRole("link", { name: /chat.* dropped 4 signals/ })
    .click();
  const dropped = page.getByRole("region", { name: "Dropped signals" });
  await dropped.getByText("4 in total, last say").waitFor();
  await dropped.getByText("entityState has 1100000 bytes").waitFor();
  await page.getByText("977 KiB of 1.0 MiB nearly full").waitFor();
  await page.goto("/hubs/default/entities");
  await page.getByRole("row").filter({ hasText: "nearly full" }).getByRole("link", { name: "ann" }).waitFor();
  expect(complaints).toEqual([]);
  await close();
});
