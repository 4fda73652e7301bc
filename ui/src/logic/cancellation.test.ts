import { expect, test } from "vitest";
import type { OpenCall } from "../api/types";
import { groupCalls } from "./cancellation";

test("calls are joined only if they have the same target and outcome", () => {
  const queued: OpenCall = { kind: "activity", name: "Resize", outcome: "dropped" };
  const running: OpenCall = { ...queued, outcome: "awaited" };
  const child: OpenCall = { kind: "sub-orchestration", name: "Ship", instanceId: "a", outcome: "canceled" };
  const sibling = { ...child, instanceId: "b" };
  expect(groupCalls([queued, child, running, queued, sibling, queued])).toEqual([
    { ...queued, count: 3 },
    { ...child, count: 1 },
    { ...running, count: 1 },
    { ...sibling, count: 1 },
  ]);
});
