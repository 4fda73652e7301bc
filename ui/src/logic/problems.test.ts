import { expect, test } from "vitest";
import type { Cause, FailingName } from "../api/types";
import { mergeFailing, otherFailures, problemsOf, wholeCauses } from "./problems";

type Evidence = Parameters<typeof problemsOf>[0];
const NOW = "2026-12-18T12:00:00Z";

const finding = (kind: string, name: string, hub?: string) => ({
  kind,
  hub,
  whatParts: [{ kind: "name", text: name }],
});

test("a finding is left out if a group says the same, or it is of the cluster or another task hub", () => {
  const overview = {
    asOf: NOW,
    causes: [{ q: "cause:1 root:true", step: "Resize", last: NOW }],
    failing: [{ kind: "activity", name: "Crm", lastMessage: "503" }],
    attention: {
      groups: [
        { reason: "retrying", name: "Crm", q: "a" },
        { reason: "no-worker", name: "Pack", q: "b" },
        { reason: "held", name: "Order", q: "c" },
        { reason: "cancel-ignored", name: "Trip", q: "d" },
      ],
    },
    health: {
      findings: [
        finding("instances-retrying", "Crm", "shop"),
        finding("activity-failing", "Resize", "shop"),
        finding("work-not-accepted", "Pack", "shop"),
        finding("work-not-accepted", "Ship", "shop"),
        finding("work-held", "Order", "shop"),
        finding("cancellations-stuck", "Trip", "shop"),
        finding("work-parked", "Pay", "other"),
        finding("node-down", "n2"),
      ],
    },
  } as unknown as Evidence;
  const problems = problemsOf(overview, "shop");
  expect(problems.map(({ key }) => key)).toEqual(["cause:1", "a", "b", "c", "d", "work-not-accepted 0"]);
  expect(problems[1]).toMatchObject({ error: "503" });
  expect(problems[5]).toMatchObject({ finding: { whatParts: [{ text: "Ship" }] } });
});

test("causes of any age are listed once, those of the last day first, with filters for all their instances", () => {
  const cause = (id: string, count: number, last: string) =>
    ({ q: `cause:${id} ended>2026-01-01`, instanceId: id, count, last }) as Cause;
  const [old, recent] = [cause("old", 900, "2026-11-01T00:00:00Z"), cause("recent", 60, NOW)];
  const causes = wholeCauses([old, recent], [{ ...recent, count: 29 }, cause("rare", 1, NOW)], NOW);
  expect(causes.map(({ q, count }) => [q, count])).toEqual([
    ["cause:recent root:true", 60],
    ["cause:rare root:true", 1],
    ["cause:old root:true", 900],
  ]);
});

test("failures of activities and entities outlast a short period, and are mentioned once", () => {
  const failed = (kind: string, name: string, count: number) => ({ kind, name, count }) as FailingName;
  const failing = mergeFailing(
    [failed("activity", "CallModel", 1), failed("activity", "Pay", 2)],
    [failed("activity", "CallModel", 4), failed("entity", "chat", 3)],
  );
  const evidence = {
    asOf: NOW,
    causes: [
      { q: "cause:1", step: "Pay", last: NOW },
      { q: "cause:2", step: "CallModel", last: "2026-11-01T00:00:00Z" },
    ],
    failing,
    health: { findings: [] },
  } as unknown as Evidence;
  expect(otherFailures(evidence)).toEqual([failed("activity", "CallModel", 4)]);
  expect(problemsOf(evidence, "shop").map(({ key }) => key)).toEqual(["cause:1", "cause:2", "entity chat"]);
});
