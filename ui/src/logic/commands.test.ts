import { expect, test } from "vitest";
import { placeOf } from "./commands";

const LIST = "/hubs/shop/orchestrations";

test.each([
  ["longhaul instance why 'it'\\''s a/b' --hub shop", { to: `${LIST}/it's%20a%2Fb` }],
  [String.raw`longhaul instance why $'\140a b\047\342\200\256'`, { to: `${LIST}/%60a%20b'%E2%80%AE` }],
  ["longhaul instance rewind --hub=shop -- -17", { to: `${LIST}/-17`, search: { action: "rewind" } }],
  [
    "longhaul instance causes -q 'ended>-1h'",
    { to: LIST, search: { q: "ended>-1h", group: "cause", children: false } },
  ],
  ["longhaul instance list -q -status:failed", { to: LIST, search: { q: "-status:failed", children: true } }],
  [String.raw`longhaul instance list -q "name:\"a b\""`, { to: LIST, search: { q: 'name:"a b"', children: true } }],
  ["longhaul batch create --op rewind --root -q a-", { to: LIST, search: { q: "a-", children: false } }],
  ["longhaul queue resume mail --hub other", { to: "/hubs/other/queues/mail" }],
  ["longhaul instance cancel --force order-17", { to: `${LIST}/order-17`, search: { action: "cancel" } }],
  ["longhaul worker release stream-4 --node 2", { to: "/hubs/shop/workers/stream-4" }],
  ["longhaul worker release", { to: "/hubs/shop/workers" }],
  ["longhaul backlog", { to: "/hubs/shop/workers" }],
  ["longhaul schedule pause nightly --hub other", { to: "/hubs/other/schedules/nightly" }],
  ["longhaul cluster health", { to: "/cluster" }],
  ["longhaul instance why ID", undefined],
  ["longhaul cluster unseal", undefined],
  ["retention", undefined],
])("the page of %s", (line, place) => expect(placeOf(line, "shop")).toEqual(place));
