import { expect, test } from "vitest";
import type { Key, Session } from "../api/types";
import {
  fits,
  gainsBySignIn,
  homeHub,
  isLockedOut,
  isPrivate,
  missing,
  replaced,
  summary,
  whyLockedOut,
} from "./rights";

const NOBODY: Session = { credential: "none", clusterRights: [], hubRights: [] };
const READER: Session = { ...NOBODY, hubRights: [{ hubs: "*", rights: ["read"] }] };
const OPEN: Session = {
  ...NOBODY,
  clusterRights: ["observe", "operate", "own"],
  hubRights: [{ hubs: "*", rights: ["read", "start", "manage", "work", "configure"] }],
};
const PACKER: Session = {
  subject: "the key packer",
  credential: "session",
  clusterRights: [],
  hubRights: [
    { hubs: "orders*", rights: ["read", "start", "manage", "work"] },
    { hubs: "billing", rights: ["read", "work"] },
  ],
};

test.each([
  ["*", "orders", true],
  ["orders*", "Orders-eu", true],
  ["orders*", "order", false],
  ["Orders", "orders", true],
  ["orders", "orders-eu", false],
])("pattern %s, hub %s: %s", (pattern, hub, expected) => expect(fits(pattern, hub)).toBe(expected));

test("the reason names the missing right and where it applies", () => {
  expect(missing(PACKER, { right: "manage", hub: "orders-eu" })).toBeUndefined();
  expect(missing(PACKER, { right: "manage", hub: "billing" })).toBe(
    "Requires the “manage” permission on task hub billing.",
  );
  expect(missing(PACKER, { right: "own" })).toBe("Requires the “own” permission.");
  expect(missing(READER, { right: "own" })).toBe("Sign in first. Requires the “own” permission.");
});

test("rights are described by roles where one has exactly these", () => {
  expect(summary(OPEN)).toBe("admin");
  expect(summary(PACKER)).toBe("contributor in orders*; read, work in billing");
  expect(summary({ ...READER, clusterRights: ["observe", "operate"] })).toBe("reader; operator");
  expect(summary(NOBODY)).toBe("no permissions");
});

test("who is locked out, and who can gain by signing in", () => {
  const ended: Session = { ...READER, problem: "it has expired; sign in again" };
  const stranger: Session = { ...NOBODY, subject: "ann (corp)", problem: "no grant applies" };
  expect([NOBODY, ended, stranger, READER, OPEN, PACKER].map(isLockedOut)).toEqual([
    true,
    true,
    true,
    false,
    false,
    false,
  ]);
  expect([NOBODY, ended, stranger].map(whyLockedOut)).toEqual([
    undefined,
    "Your session has ended: it has expired; sign in again",
    "You are signed in as ann (corp), but have no permissions here: no grant applies",
  ]);
  expect([READER, OPEN, { ...OPEN, issuer: "corp" }, PACKER].map(gainsBySignIn)).toEqual([true, false, true, false]);
});

test("nothing is said about access on a development server", () => {
  for (const host of ["localhost", "127.0.0.1", "[::1]"]) expect(isPrivate(OPEN, host)).toBe(true);
  expect(isPrivate(OPEN, "longhaul.example")).toBe(false);
  expect(isPrivate({ ...OPEN, issuer: "corp" }, "localhost")).toBe(false);
  expect(isPrivate(READER, "localhost")).toBe(false);
});

test("a key is replaced by a newer one with the same name", () => {
  const key = (id: string, name: string, createdAt: string): Key => ({ id, name, createdAt, role: "reader", hubs: [] });
  const keys = [key("1", "shop", "2026-01-02"), key("2", "shop", "2026-01-01"), key("3", "other", "2026-01-01")];
  expect([...replaced(keys)]).toEqual(["2"]);
});

test("a page without a task hub takes one that the caller may read", () => {
  const reader = (hubs: string): Session => ({
    credential: "key",
    clusterRights: [],
    hubRights: [{ hubs, rights: ["read"] }],
  });
  expect(homeHub(reader("*"), "billing", ["default", "billing"])).toBe("billing");
  expect(homeHub(reader("orders*"), "default", ["default", "orders-eu"])).toBe("orders-eu");
  expect(homeHub(reader("orders"), "default", [])).toBe("orders");
  expect(homeHub(reader("orders*"), "default", [])).toBe("orders");
});
