/** Follows bad deployments with a real server and worker, from the held work through its explanation to the rollback. */
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { follow, visit } from "../support/browser";
import { expectUsable, resize } from "../support/layout";
import { startWorker } from "../support/longhaul";
import { openReal, type RealWorld } from "../support/real";

const ONCE = { retry: 0, timeout: 300_000 };

let world: RealWorld;
beforeAll(async () => {
  world = await openReal(null, { LONGHAUL_HUBS__ON_CODE_MISMATCH: "hold" });
}, 300_000);
afterAll(() => world?.close());

async function deploy(...changes: string[]) {
  const stop = await startWorker(world.server.endpoint, changes, "", "bad-deployment.py");
  onTestFinished(stop);
  return stop;
}

/** Runs checkouts on the good build until their orders wait, then deploys a bad build and wakes the orders. */
async function breakCheckouts(ids: string[], ...changes: string[]) {
  const stopGood = await deploy();
  for (const instanceId of ids) {
    await world.ask("orchestrations", { name: "checkout", instanceId });
    await vi.waitFor(
      async () => expect(await world.ask(`orchestrations/${instanceId}.order`)).toHaveProperty("customStatus"),
      { timeout: 60_000, interval: 200 },
    );
  }
  await stopGood();
  const stopBad = await deploy(...changes);
  for (const id of ids) await world.ask(`orchestrations/${id}.order/raise-event`, { name: "address", input: "Oslo" });
  return stopBad;
}

async function expectOutput(id: string, output: RegExp) {
  await world.reaches(id, "Completed");
  const instance = await world.ask<{ output: { text: string } }>(`orchestrations/${id}`);
  expect(instance.output.text).toMatch(output);
}

async function open(address: string) {
  const { page, complaints, close } = await visit(world.browser, world.server.url, address);
  onTestFinished(close);
  const verdict = page.getByRole("region", { name: "Why it is waiting" });
  const check = async (shows: string) => {
    await expectUsable(page, shows);
    await page.emulateMedia({ colorScheme: "light" });
    await resize(page, 1440);
  };
  return { page, complaints, verdict, check };
}

const SHIPPED = /reserved.*charged.*Oslo.*shipped.*recorded/s;

test("a bad deployment is explained, and the rollback repairs it", ONCE, async () => {
  const stopBad = await breakCheckouts(["first", "second"], "swapped steps");
  const { page, complaints, verdict, check } = await open("/hubs/default/orchestrations?q=attention:held");
  const rows = (name: string) => page.getByRole("region", { name, exact: true }).locator("tbody tr");
  await expect.poll(() => rows("Orchestrations").filter({ hasText: "order is held" }).count()).toBe(2);

  await follow(page, "/hubs/default/workers");
  await expect.poll(() => rows("Backlog").getByTitle("deployed code cannot run").innerText()).toBe("2");
  await check("Code mismatch");

  await follow(page, "/");
  await page.getByRole("link", { name: "order is held" }).click({ timeout: 60_000 });
  const explanation =
    /order is held, because the code does not match its history.*NonDeterminismError.*'reserve'.*Roll back/s;
  await expect.poll(() => verdict.innerText()).toMatch(explanation);
  await check("Roll back the deployment");

  // The parent shows the same cause, and a retry with the same code changes nothing.
  await follow(page, "/hubs/default/orchestrations/first");
  await verdict.getByRole("link", { name: "first.order", exact: true }).waitFor();
  expect(await verdict.innerText()).toMatch(explanation);
  const [retried] = await Promise.all([
    page.waitForResponse("**/first.order/retry"),
    verdict.getByRole("button", { name: "Retry now" }).click(),
  ]);
  expect(retried.status()).toBe(200);
  await check("Roll back the deployment");
  await world.reaches("first.order", "Running");

  await stopBad();
  await deploy();
  await verdict.waitFor({ state: "detached" });
  for (const id of ["first", "second"]) await expectOutput(id, SHIPPED);
  expect(complaints).toEqual([]);
});

test("giving up on a held activity asks first, and fails only its instance", ONCE, async () => {
  const stopBad = await breakCheckouts(["kept", "dropped"], "no activity");
  const { page, verdict } = await open("/hubs/default/orchestrations/dropped.order");
  await verdict.getByRole("heading", { name: "ship is held, because it is not registered" }).waitFor();
  await page.getByRole("button", { name: /^Held ship/ }).waitFor();
  await follow(page, "/hubs/default/orchestrations/dropped.order?tab=flow");
  await page.getByText("Held here").waitFor();

  await verdict.getByRole("button", { name: "Give up…" }).click();
  const dialog = page.getByRole("dialog");
  expect(await dialog.innerText()).toContain("longhaul instance retry dropped.order --hub=default --no-hold");
  await world.reaches("dropped.order", "Running");
  await dialog.getByRole("button", { name: "Give up", exact: true }).click();
  const failure = page.getByRole("region", { name: "Why it failed" });
  await failure.getByText("was not registered").waitFor();
  expect(await failure.innerText()).not.toContain("--on-code-mismatch");
  await expectOutput("dropped", /refunded/);

  await stopBad();
  await deploy();
  await expectOutput("kept", SHIPPED);
});

test("a held entity is explained on its own page and on its caller's", ONCE, async () => {
  await breakCheckouts(["caller"], "no entity");
  const { page, verdict } = await open("/hubs/default/orchestrations/caller");
  const explanation = /ledger is held, because it is not registered.*EntityNotRegisteredError/s;
  await expect.poll(() => verdict.innerText()).toMatch(explanation);
  await verdict.getByRole("link", { name: "@ledger@caller.order", exact: true }).click();
  await page.waitForURL("**/entities/**");
  await expect.poll(() => verdict.innerText()).toMatch(explanation);

  await verdict.getByRole("button", { name: "Give up…" }).click();
  await page.getByRole("dialog").getByText("signals are lost").waitFor();
  await page.getByRole("dialog").getByRole("button", { name: "Give up", exact: true }).click();
  await world.reaches("caller.order", "Failed");
});

test("a task hub that fails such work recommends holding it", ONCE, async () => {
  await breakCheckouts(["late"], "no activity");
  await world.ask("settings", { onCodeMismatch: "fail" });
  await world.reaches("late.order", "Failed");
  const { page } = await open("/hubs/default/orchestrations/late.order");
  const failure = page.getByRole("region", { name: "Why it failed" });
  await failure.getByText("longhaul hub set default --on-code-mismatch hold").waitFor();
});
