/** Tests sign-in with a key and with an issuer, sessions, rights, keys and lock-outs, with a server that needs a credential. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Page, Request } from "playwright-core";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import type { KeyList } from "../../src/api/types";
import { findings } from "../support/axe";
import { follow, HOST_NAME, type Look, visit, type Visit } from "../support/browser";
import type { Site } from "../support/dist";
import { CLIENT, startIssuer } from "../support/issuer";
import { startLonghaul, startWorker } from "../support/longhaul";
import { startProxy } from "../support/proxy";
import { openReal, type RealWorld } from "../support/real";

const LIST = "/hubs/default/orchestrations";
const folder = mkdtempSync(join(tmpdir(), "longhaul-keys-"));
const file = join(folder, "admin.key");
/** The secrets of the keys that several tests use, by name. */
const keys: Record<string, string> = {};
let endWorker: () => Promise<void>;
let world: RealWorld;
let issuer: Site;
let admin: string;

beforeAll(async () => {
  const binary = process.env.LONGHAUL_BIN!;
  const offline = ["key", "create", "admin", "--role", "admin", "--offline"];
  admin = execFileSync(binary, offline, { encoding: "utf8", stdio: ["ignore", "pipe", "ignore"] }).trim();
  writeFileSync(file, admin, { mode: 0o600 });
  issuer = await startIssuer();
  world = await openReal(null, {
    LONGHAUL_AUTH__ANONYMOUS: "none",
    LONGHAUL_AUTH__ADMIN_KEY_FILE: file,
    LONGHAUL_AUTH__ISSUERS: `{ corp = { issuer = "${issuer.url}", audience = ["${CLIENT}"] } }`,
    LONGHAUL_AUTH__GRANTS: `[{ role = "reader", hubs = ["*"], issuer = "corp", claim = "groups", has = "engineering" }]`,
    LONGHAUL_AUTH__SIGN_IN: `{ issuer = "corp", client_id = "${CLIENT}" }`,
  });
  endWorker = await startWorker(world.server.endpoint, [], admin);
  for (const name of ["billing", "orders"]) await ask("POST", "/hubs", { name });
  await ask("POST", "/hubs/orders/orchestrations", { name: "OrderFlow" });
  await ask("POST", "/hubs/default/queues/imports", {
    orchestrations: ["Import*"],
    instances: 50,
    tenant: "tag:customer",
  });
  await ask("POST", "/hubs/default/orchestrations", { name: "ImportFiles", tags: { customer: "acme" } });
  keys.admin = admin;
  for (const role of ["reader", "contributor", "maintainer"]) keys[role] = await newKey(role, role, ["*"]);
  keys.operator = await newKey("operator", "operator", []);
  keys.store = await newKey("store", "contributor", ["default", "orders*"]);
  keys.ada = await newKey("ada", "reader", ["orders"]);
  keys.revoked = await newKey("revoked", "reader", ["*"]);
  await ask("DELETE", "/keys/revoked", {});
}, 300_000);
afterAll(async () => {
  await endWorker?.();
  await world?.close();
  await issuer?.close();
  rmSync(folder, { recursive: true, force: true });
});

async function ask(method: string, path: string, body?: object, server = world.server): Promise<Response> {
  return fetch(`${server.url}/api/v1${path}`, {
    method,
    headers: { authorization: `Bearer ${admin}`, "content-type": "application/json" },
    ...(body && { body: JSON.stringify(body) }),
  });
}

async function newKey(name: string, role: string, hubs: string[]): Promise<string> {
  const response = await ask("POST", "/keys", { name, role, hubs });
  return ((await response.json()) as { secret: string }).secret;
}

const open = (path: string, look?: Look) => visit(world.browser, world.server.url, path, look);
const heading = (page: Page) => page.getByRole("heading", { name: "Sign in" });

async function signIn(page: Page, key: string): Promise<void> {
  await page.getByLabel("Key").fill(key);
  await page.keyboard.press("Enter");
}

async function openAs(name: string, path: string): Promise<Visit> {
  const here = await open(path);
  await signIn(here.page, keys[name]!);
  await heading(here.page).waitFor({ state: "detached" });
  return here;
}

test("sign in with a key, see its rights, lose it, and sign in again", async () => {
  const key = await newKey("shop", "reader", ["def*"]);
  const { page, complaints, close } = await visit(world.browser, world.server.url, LIST);
  await heading(page).waitFor();
  expect(complaints).toEqual([]);
  await signIn(page, "lh_wrong");
  await page.getByRole("alert").getByText("Not a Longhaul API key").waitFor();
  await signIn(page, key);
  const account = page.getByRole("group", { name: "Account" });
  await account.getByText("the key shop").waitFor();
  await account.getByText("reader in def*").waitFor();
  const start = page.getByRole("button", { name: "Start…" });
  expect(await start.getAttribute("aria-disabled")).toBe("true");

  await ask("DELETE", "/keys/shop", {});
  await page.getByText("Your session has ended: the key shop was revoked").waitFor();
  expect(new URL(page.url()).pathname).toBe(LIST);
  await signIn(page, admin);
  await account.getByText("the admin key").waitFor();
  await account.getByText("admin", { exact: true }).waitFor();
  await expect.poll(() => start.getAttribute("aria-disabled")).toBeNull();
  await account.getByRole("button", { name: "Sign out" }).click();
  await heading(page).waitFor();
  await page.reload();
  await heading(page).waitFor();
  await close();
});

test("sign in with an issuer, and return to the same page", async () => {
  await ask("POST", "/hubs/default/orchestrations", { name: "OrderFlow", instanceId: "order 1&2" });
  const path = `${LIST}/order%201%262?tab=history`;
  const { page, close } = await visit(world.browser, world.server.url, path);
  await page.getByRole("link", { name: "Sign in with corp" }).click();
  await page.getByRole("heading", { name: "OrderFlow" }).waitFor();
  expect(page.url()).toBe(world.server.url + path);
  await page.getByRole("group", { name: "Account" }).getByText("ann (corp)").waitFor();
  const terminate = page.getByRole("button", { name: "Terminate" });
  await terminate.focus();
  await page.getByRole("tooltip").getByText('Ann (corp) needs the "manage" permission on task hub "default"').waitFor();
  await close();
});

test("sign in behind a proxy with its own host name", async () => {
  const proxy = await startProxy(world.server.url);
  const base = `http://${HOST_NAME}:${new URL(proxy.url).port}`;
  const { page, close } = await visit(world.browser, base, LIST);
  await signIn(page, admin);
  await page.getByRole("group", { name: "Account" }).getByText("the admin key").waitFor();
  await close();
  await proxy.close();
});

test("a page of another origin changes nothing, although the browser sends it the session", async () => {
  await newKey("kept", "reader", ["*"]);
  const names = async () => ((await (await ask("GET", "/keys")).json()) as KeyList).items.map(({ name }) => name);
  const before = await names();
  // Without an icon of its own, the browser would request one.
  const html = '<link rel="icon" href="data:,"><p>another site';
  const other = createServer((_, response) => response.setHeader("content-type", "text/html").end(html));
  await new Promise<void>((resolve) => other.listen(0, "127.0.0.1", resolve));
  const { page, close } = await visit(world.browser, world.server.url, "/keys");
  await signIn(page, admin);
  await page.getByRole("row", { name: /kept/ }).waitFor();
  // Another port of the same host is another origin, but the same site, so `SameSite` does not hold the cookie back.
  await page.goto(`http://127.0.0.1:${(other.address() as AddressInfo).port}`);
  const calls: [method: string, path: string, body: object][] = [
    ["POST", "/hubs", { name: "stolen" }],
    ["POST", "/hubs/default/orchestrations", { name: "Stolen", instanceId: "stolen" }],
    ["POST", "/keys", { name: "stolen", role: "admin", hubs: [] }],
    ["POST", "/keys/kept/rotate", { overlapSeconds: 0 }],
    ["POST", "/session", { key: admin }],
    ["DELETE", "/keys/kept", {}],
    ["DELETE", "/session", {}],
    ["DELETE", "/sessions", {}],
  ];
  // Playwright does not report responses that the browser keeps from the page.
  const statuses: number[] = [];
  const session = await page.context().newCDPSession(page);
  await session.send("Network.enable");
  session.on("Network.responseReceivedExtraInfo", ({ statusCode }) => statuses.push(statusCode));
  const readable = await page.evaluate(
    async ([base, all]) => {
      const answers: number[] = [];
      for (const [method, path, body] of all) {
        const request = { method, body: JSON.stringify(body), credentials: "include" } as const;
        // As a form would send it, and as a script that asks for permission first.
        for (const more of [{ mode: "no-cors" }, { headers: { "content-type": "application/json" } }] as const)
          await fetch(`${base}/api/v1${path}`, { ...request, ...more }).then(
            (response) => response.type !== "opaque" && answers.push(response.status),
            () => undefined,
          );
      }
      return answers;
    },
    [world.server.url, calls] as const,
  );
  expect(readable).toEqual([]);
  expect(statuses.length).toBeGreaterThanOrEqual(calls.length);
  expect(new Set(statuses)).toEqual(new Set([403]));

  expect(await names()).toEqual(before);
  expect((await ask("GET", "/hubs/default/orchestrations/stolen")).status).toBe(404);
  await page.goto(`${world.server.url}/keys`);
  await page.getByRole("group", { name: "Account" }).getByText("the admin key").waitFor();
  await close();
  other.closeAllConnections();
  other.close();
});

test("the page for keys", async () => {
  const { page, complaints, close } = await openAs("admin", "/");
  await page.getByRole("link", { name: "API keys" }).click();
  await page.getByRole("button", { name: "New API key…" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Name").fill("packer");
  await dialog.getByLabel("Role").selectOption("worker");
  await dialog.getByLabel("Task hubs").fill("orders*, billing");
  await dialog.getByLabel("Expires").selectOption("90");
  const command = dialog.locator(".command code");
  expect(await command.innerText()).toBe(
    "longhaul key create packer --role=worker --hub='orders*' --hub=billing --expires=90days",
  );
  expect(await findings(page)).toEqual([]);
  await dialog.getByRole("button", { name: "Create" }).click();
  await dialog.getByRole("heading", { name: "The key packer" }).waitFor();
  expect(await findings(page)).toEqual([]);
  await page.keyboard.press("Escape");
  await page.mouse.click(5, 5);
  await dialog.getByRole("button", { name: "Copy key" }).waitFor();
  const secret = await command.innerText();
  const headers = { authorization: `Bearer ${secret}` };
  expect((await fetch(`${world.server.url}/api/v1/overview`, { headers })).status).toBe(200);
  await dialog.getByRole("button", { name: "Done" }).click();
  const row = page.getByRole("row", { name: /packer/ });
  await row.getByText("orders*, billing").waitFor();
  await page.getByRole("button", { name: "Rotate packer" }).click();
  await dialog.getByLabel("The old key stays valid").selectOption("1");
  expect(await command.innerText()).toBe("longhaul key rotate packer --overlap=1days");
  await dialog.getByRole("button", { name: "Rotate" }).click();
  await dialog.getByRole("button", { name: "Done" }).click();
  await expect.poll(() => row.count()).toBe(2);
  await row.getByText("replaced").waitFor();
  await page.getByRole("button", { name: "Revoke packer" }).click();
  expect(await command.innerText()).toBe("longhaul key revoke packer");
  await dialog.getByRole("button", { name: "Revoke" }).click();
  await row.first().waitFor({ state: "detached" });
  expect((await fetch(`${world.server.url}/api/v1/overview`, { headers })).status).toBe(401);
  expect(complaints).toEqual([]);
  await page.getByRole("button", { name: "End all sessions…" }).click();
  await dialog.getByRole("button", { name: "End all" }).click();
  await page.getByText("Your session has ended: this session or access token was ended; sign in again.").waitFor();
  await close();
});

test("rotating your own key without an overlap shows the new key and keeps you signed in", async () => {
  keys.leaked = await newKey("leaked", "admin", []);
  const { page, close } = await openAs("leaked", "/keys");
  await page.getByRole("button", { name: "Rotate leaked" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("The old key stays valid").selectOption("0");
  await dialog.getByRole("button", { name: "Rotate" }).click();
  await dialog.getByRole("heading", { name: "The key leaked" }).waitFor();
  const secret = await dialog.locator(".command code").innerText();
  const statusWith = async (key: string) =>
    (await fetch(`${world.server.url}/api/v1/keys`, { headers: { authorization: `Bearer ${key}` } })).status;
  expect([await statusWith(keys.leaked), await statusWith(secret)]).toEqual([401, 200]);
  await dialog.getByRole("button", { name: "Done" }).click();
  await page.reload();
  await page.getByRole("group", { name: "Account" }).getByText("the key leaked").waitFor();
  await ask("DELETE", "/keys/leaked", {});
  await close();
});

/** The browser itself logs refused requests. */
const unexpected = (complaints: string[]) => complaints.filter((it) => !/status of 40[13]/.test(it));

for (const theme of ["light", "dark"] as const) {
  test(`a key is refused, then another one accepted, ${theme}`, async () => {
    const { page, complaints, close } = await open(`${LIST}?q=status:running`, { dark: theme === "dark" });
    await heading(page).waitFor();
    // No request was made that the server would refuse.
    expect(complaints).toEqual([]);
    expect(await findings(page)).toEqual([]);
    const field = page.getByLabel("Key");
    expect(await field.getAttribute("type")).toBe("password");
    expect(await field.getAttribute("autocomplete")).toBe("off");
    const link = page.getByRole("link", { name: "Sign in with corp" });
    expect(await link.getAttribute("href")).toBe(`/sign-in?back=${encodeURIComponent(`${LIST}?q=status:running`)}`);
    await signIn(page, keys.revoked!);
    await page.getByRole("alert").getByText("Unknown API key: it was revoked").waitFor();
    await signIn(page, keys.store!);
    await page.getByRole("link", { name: "order-1", exact: true }).waitFor();
    expect(page.url()).toMatch(/\?q=status:running$|\?q=status%3Arunning$/);
    const account = page.getByRole("group", { name: "Account" });
    await account.getByText("the key store").waitFor();
    await account.getByText("contributor in default; contributor in orders*").waitFor();
    expect(await findings(page)).toEqual([]);
    const second = await page.context().newPage();
    await second.goto(LIST);
    await second.getByRole("link", { name: "order-1", exact: true }).waitFor();
    await account.getByRole("button", { name: "Sign out" }).click();
    await heading(page).waitFor();
    await heading(second).waitFor();
    expect(await second.getByText("order-1").count()).toBe(0);
    expect(await page.getByText("order-1").count()).toBe(0);
    expect(unexpected(complaints)).toEqual([]);
    await close();
  });
}

test("a sign-in does not use an answer from before it", async () => {
  const { page, close } = await open(LIST);
  await heading(page).waitFor();
  const signedIn = page.waitForResponse((response) => response.request().method() === "POST");
  let isHeld = false;
  await page.route("**/api/v1/session", async (route) => {
    if (isHeld || route.request().method() !== "GET") return route.fallback();
    isHeld = true;
    const response = await route.fetch();
    await signedIn;
    await route.fulfill({ response });
  });
  await page.evaluate(() => document.dispatchEvent(new Event("visibilitychange")));
  await expect.poll(() => isHeld).toBe(true);
  await signIn(page, keys.store!);
  await page.getByRole("link", { name: "order-1", exact: true }).waitFor();
  await close();
});

test("a session ends while a dialog is open: the page stops its requests, and continues with what was typed", async () => {
  const { page, complaints, close } = await open(`${LIST}?start=new`);
  const streams = new Set<Request>();
  page.on("request", (request) => request.url().includes("/live?") && streams.add(request));
  page.on("requestfinished", (request) => streams.delete(request));
  page.on("requestfailed", (request) => streams.delete(request));
  await signIn(page, keys.store!);
  const name = page.getByRole("dialog").getByLabel("Name");
  await name.fill("OrderFlow");
  await expect.poll(() => streams.size).toBe(1);
  await ask("DELETE", "/sessions", {});
  await heading(page).waitFor();
  await page.getByText("Your session has ended: this session or access token was ended; sign in again.").waitFor();
  expect(await findings(page)).toEqual([]);
  await expect.poll(() => streams.size).toBe(0);
  const requests: string[] = [];
  page.on("request", (request) => requests.push(request.url()));
  // Longer than the interval of the polls.
  await page.waitForTimeout(4_000);
  expect(requests).toEqual([]);

  await page.keyboard.press("Control+k");
  await signIn(page, keys.store!);
  await heading(page).waitFor({ state: "detached" });
  expect(await name.inputValue()).toBe("OrderFlow");
  await expect.poll(() => streams.size).toBe(1);
  await expect.poll(() => requests.filter((url) => url.includes("/breakdown?")).length).toBeGreaterThan(1);
  await page.getByRole("dialog").getByRole("button", { name: "Start" }).click();
  await page.getByRole("heading", { name: "OrderFlow" }).waitFor();
  expect(unexpected(complaints)).toEqual([]);
  await close();
});

test("after another user has signed in, the page forgets the data of the first one", async () => {
  const { page, close } = await openAs("store", `${LIST}?start=new`);
  await page.getByRole("dialog").getByLabel("Name").fill("OrderFlow");
  await ask("DELETE", "/sessions", {});
  await heading(page).waitFor();
  await signIn(page, keys.reader!);
  await page.getByText("the key reader").waitFor();
  const dialog = page.getByRole("dialog");
  await expect.poll(() => dialog.getByLabel("Name").inputValue()).toBe("");
  // The URL has opened a dialog that this user may not submit.
  const start = dialog.getByRole("button", { name: "Start" });
  expect(await start.getAttribute("aria-disabled")).toBe("true");
  await close();
});

const MISSING: [path: string, button: string, reason: string][] = [
  [LIST, "Start…", "Requires the “start” permission on task hub default."],
  [`${LIST}/order-1`, "Suspend…", 'The key reader needs the "manage" permission on task hub "default"'],
  [`${LIST}/order-1`, "Raise event…", 'The key reader needs the "start" permission on task hub "default"'],
  [
    "/hubs/default/entities?name=counter",
    "Delete all of this name…",
    "Requires the “manage” permission on task hub default.",
  ],
  ["/hubs/default/entities/%40counter%40visits", "Signal…", "Requires the “start” permission"],
  ["/hubs/default/schedules", "Pause", "Requires the “manage” permission on task hub default."],
  ["/hubs/default/queues", "Pause imports", "Requires the “manage” permission on task hub default, or “operate”."],
  ["/hubs/default/queues", "New task queue…", "Requires the “configure” permission on task hub default, or “operate”."],
  ["/hubs", "New hub…", "Requires the “operate” permission."],
  ["/hubs", "Delete billing", "Requires the “own” permission."],
];

test("buttons are disabled without the right, with the reason", async () => {
  const { page, complaints, close } = await openAs("reader", LIST);
  for (const [path, name, reason] of MISSING) {
    await page.goto(path);
    const button = page.getByRole("button", { name, exact: true }).first();
    await expect.poll(() => button.getAttribute("aria-disabled")).toBe("true");
    await button.focus();
    await page.getByRole("tooltip").getByText(reason).waitFor();
    await page.keyboard.press("Escape");
  }
  await page.goto(LIST);
  await page.getByRole("checkbox", { name: "Select invoices-1" }).check();
  const purge = page.getByRole("region", { name: "Selected orchestrations" }).getByRole("button", { name: "Purge" });
  expect(await purge.getAttribute("aria-disabled")).toBe("true");
  expect(await page.getByRole("link", { name: "API keys" }).count()).toBe(0);
  // Nothing asks for what this user may not see.
  expect(complaints).toEqual([]);
  await page.goto("/cluster");
  await page.getByRole("alert").getByText('needs the "observe" permission').waitFor();
  await close();
});

test("rights differ between task hubs", async () => {
  const { page, close } = await openAs("store", LIST);
  const start = page.getByRole("button", { name: "Start…" });
  await start.waitFor();
  expect(await start.getAttribute("aria-disabled")).toBeNull();
  await follow(page, "/hubs/billing/orchestrations");
  await expect.poll(() => start.getAttribute("aria-disabled")).toBe("true");
  await page.getByRole("alert").getByText('needs the "read" permission').first().waitFor();
  await close();
});

test("a caller without a key has the rights of auth.anonymous, and can sign in for more", async () => {
  const server = await startLonghaul(process.env.LONGHAUL_BIN!, {
    LONGHAUL_AUTH__ANONYMOUS: "reader",
    LONGHAUL_AUTH__ADMIN_KEY_FILE: file,
  });
  onTestFinished(server.close);
  const { page, close } = await visit(world.browser, server.url, LIST);
  const account = page.getByRole("group", { name: "Account" });
  await account.getByText("Not signed in").waitFor();
  await account.getByText("reader").waitFor();
  const start = page.getByRole("button", { name: "Start…" });
  expect(await start.getAttribute("aria-disabled")).toBe("true");
  await account.getByRole("button", { name: "Sign in" }).click();
  await signIn(page, admin);
  await account.getByText("the admin key").waitFor();
  await expect.poll(() => start.getAttribute("aria-disabled")).toBeNull();

  await ask("DELETE", "/sessions", {}, server);
  await page.getByRole("button", { name: "Continue without signing in" }).click();
  await account.getByText("Not signed in").waitFor();
  await close();
});

test("a reader of one task hub lands there, and no link leads to another", async () => {
  const { page, complaints, close } = await openAs("ada", "/");
  await page.getByRole("navigation", { name: "Task hub orders" }).waitFor();
  await page.getByRole("region", { name: "Figures" }).waitFor();
  expect(await page.getByLabel("Task hub").first().locator("option").allInnerTexts()).toEqual(["orders"]);
  expect(await page.locator("a[href*=default]").count()).toBe(0);
  await page.getByRole("navigation", { name: "Server" }).getByRole("link", { name: "Connect" }).click();
  await page.getByText("TaskHub=orders").first().waitFor();
  await page.getByRole("link", { name: "Orchestrations" }).click();
  await page.waitForURL("**/hubs/orders/orchestrations");
  expect(complaints).toEqual([]);
  await close();
});

test("a batch job shows who has created it", async () => {
  const { page, close } = await openAs("store", LIST);
  await page.getByRole("checkbox", { name: "Select invoices-1" }).check();
  await page.getByRole("region", { name: "Selected orchestrations" }).getByRole("button", { name: "Suspend" }).click();
  await page.getByRole("dialog").getByText("1 of 1 will be changed.").waitFor();
  await page.getByRole("dialog").getByRole("button", { name: "Suspend" }).click();
  await page.getByText("by the key store").waitFor();
  await close();
});

test("lock-outs are listed, added and ended", async () => {
  await ask("POST", "/lock-outs", { issuer: "corp", subject: "shop/mailer-7d9f5-x2k4q" });
  const { page, complaints, close } = await openAs("admin", "/keys");
  const dialog = page.getByRole("dialog");
  const command = dialog.locator(".command code");
  await page.getByRole("button", { name: "Lock out…" }).click();
  await dialog.getByLabel("Name or subject").fill("-ada");
  expect(await command.innerText()).toBe("longhaul auth lock-out --issuer=corp -- -ada");
  await dialog.getByRole("button", { name: "Lock out" }).click();
  await page.getByRole("row", { name: /-ada corp/ }).waitFor();
  expect(await findings(page)).toEqual([]);

  await page.getByRole("button", { name: "Let in shop/mailer" }).click();
  expect(await command.innerText()).toBe("longhaul auth let-in shop/mailer-7d9f5-x2k4q --issuer=corp");
  await dialog.getByRole("button", { name: "Let in" }).click();
  await dialog.waitFor({ state: "detached" });
  await page.getByRole("row", { name: /mailer/ }).waitFor({ state: "detached" });
  expect((await (await ask("GET", "/lock-outs")).json()).items).toMatchObject([{ issuer: "corp", subject: "-ada" }]);
  expect(complaints).toEqual([]);
  await close();
});

test("an operator lists orchestrations, and gets the diagnosis of one", async () => {
  const { page, complaints, close } = await openAs("operator", "/hubs/orders/orchestrations");
  await page
    .getByRole("row", { name: /OrderFlow/ })
    .getByRole("link")
    .first()
    .click();
  await page.getByText("Viewing payloads, error messages and the history requires").waitFor();
  await page.getByRole("region", { name: "Why it is waiting" }).waitFor();
  expect(complaints).toEqual([]);
  await close();
});

test.each([
  ["reader", { Pause: false, Edit: false, Delete: false }, "acme"],
  ["contributor", { Pause: true, Edit: false, Delete: false }, "acme"],
  ["maintainer", { Pause: true, Edit: true, Delete: true }, "acme"],
  ["operator", { Pause: true, Edit: true, Delete: true }, "acme"],
] as const)("the actions and tenants of a task queue for the role %s", async (role, allowed, tenants) => {
  const { page, complaints, close } = await openAs(role, "/hubs/default/queues/imports");
  await page.getByText(tenants).waitFor();
  for (const [name, isAllowed] of Object.entries(allowed))
    expect(await page.getByRole("button", { name, exact: true }).getAttribute("aria-disabled")).toBe(
      isAllowed ? null : "true",
    );
  expect(complaints).toEqual([]);
  await close();
});
