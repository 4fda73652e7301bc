/**
 * Tests that changes and live events work behind a reverse proxy with its own host name and without further settings.
 */
import { afterAll, beforeAll, expect, test } from "vitest";
import { HOST_NAME, visit } from "../support/browser";
import type { Site } from "../support/dist";
import { startProxy } from "../support/proxy";
import { openReal, type RealWorld } from "../support/real";

let world: RealWorld;
let proxy: Site;
beforeAll(async () => {
  world = await openReal(null);
  proxy = await startProxy(world.server.url);
}, 300_000);
afterAll(async () => {
  await proxy?.close();
  await world?.close();
});

test.each([HOST_NAME, "localhost"])("changes and live events work with the host name %s", async (name) => {
  const base = `http://${name}:${new URL(proxy.url).port}`;
  const { page, complaints, close } = await visit(world.browser, base, "/hubs/default/orchestrations");
  await page.getByRole("button", { name: "Start…" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Name").fill("order_flow");
  await dialog.getByLabel("Instance ID").fill(`from-${name}`);
  await dialog.getByRole("button", { name: "Start", exact: true }).click();
  await page.getByRole("heading", { name: "order_flow", level: 1 }).waitFor();
  const heard = await page.evaluate(
    () =>
      new Promise<string>((resolve) => {
        const source = new EventSource("/api/v1/live?hub=default&topics=list");
        source.addEventListener("list", (event) => {
          source.close();
          resolve(event.type);
        });
      }),
  );
  expect(heard).toBe("list");
  expect(complaints).toEqual([]);
  await close();
});
