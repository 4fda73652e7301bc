/** Repairs a saga and reruns part of a completed loop, with a real server and a worker of the Python SDK. */
import { randomUUID } from "node:crypto";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { visit } from "../support/browser";
import { startWorker } from "../support/longhaul";
import { openReal, type RealWorld } from "../support/real";

let world: RealWorld;
let stopWorker: () => Promise<unknown>;
beforeAll(async () => {
  world = await openReal(null);
  stopWorker = await startWorker(world.server.endpoint, [], "", "rewinds.py");
}, 300_000);
afterAll(async () => {
  await stopWorker?.();
  await world?.close();
});

/** Runs an orchestration until it has this status, and opens its page. */
async function open(name: string, status: string, input?: string[]) {
  const id = `${name}-${randomUUID().slice(0, 8)}`;
  await world.ask("orchestrations", { name, instanceId: id, input });
  await world.reaches(id, status);
  const { page, complaints, close } = await visit(
    world.browser,
    world.server.url,
    `/hubs/default/orchestrations/${id}`,
  );
  onTestFinished(close);
  const dialog = page.getByRole("dialog");
  const submit = dialog.getByRole("button", { name: "Rewind", exact: true });
  /** Confirms the dialog, and returns the activities that have succeeded in all executions. */
  const rewind = async () => {
    await submit.click();
    await dialog.waitFor({ state: "detached" });
    await world.reaches(id, "Completed");
    await page.locator(".head .pill", { hasText: "Completed" }).waitFor();
    expect(complaints).toEqual([]);
    return JSON.parse((await world.ask<{ output: { text: string } }>(`orchestrations/${id}`)).output.text) as string;
  };
  return { page, dialog, submit, rewind, plan: dialog.getByRole("group", { name: "What runs again" }) };
}

test("a saga is repaired from the step that was undone", async () => {
  const { page, dialog, submit, rewind, plan } = await open("booking", "Failed");
  const verdict = page.locator(".verdict");
  await verdict.getByText("the bank is closed").first().waitFor();
  await verdict.getByText("you choose where to start").waitFor();
  await verdict.getByRole("button", { name: "Rewind" }).click();

  const choices = dialog.getByRole("radiogroup", { name: "Ways to rewind" });
  await expect.poll(() => choices.getByRole("radio").count()).toBe(2);
  expect(await choices.getByRole("radio", { checked: true }).count()).toBe(0);
  expect(await submit.isDisabled()).toBe(true);

  const warning = plan.locator(".warning", { hasText: "release ran after activity charge failed" });
  await choices.getByRole("radio", { name: "continue from the failed call" }).check();
  await warning.waitFor();
  await choices.getByRole("radio", { name: "undid earlier steps" }).check();
  await expect.poll(() => plan.locator("li strong").allInnerTexts()).toEqual(["reserve", "charge", "release"]);
  expect(await warning.count()).toBe(0);
  expect(await rewind()).toBe("reserve, release, reserve, charge");
});

test("a completed orchestration runs again from the selected step", async () => {
  const { page, dialog, rewind, plan } = await open("payroll", "Completed", ["Ann", "Bob", "Cem"]);
  await page
    .getByRole("button", { name: /^Completed pay.*Bob/ })
    .first()
    .click();
  await page.getByRole("region", { name: "Selected step" }).getByRole("button", { name: "Rewind from here" }).click();
  await plan.locator(".warning", { hasText: "Steps that have already succeeded will run again" }).waitFor();
  expect(await plan.locator("li").allInnerTexts()).toEqual([
    expect.stringContaining("call 2, had succeeded"),
    expect.stringContaining("call 3, had succeeded"),
  ]);
  expect(await dialog.locator(".command code").innerText()).toMatch(/--reopen --from=pay --call=2/);
  expect(await rewind()).toBe("Ann, Bob, Cem, Bob, Cem");
});
