import { expect, test } from "vitest";
import type { Overview } from "../api/types";
import { problemsOf } from "./problems";

const finding = (kind: string, name: string, hub?: string) => ({
  kind,
  hub,
  whatParts: [{ kind: "name", text: name }],
});

test("a finding is left out if a group says the same, or it is of the cluster or another task hub", () => {
  const overview = {
    causes: [{ q: "cause:1 root:true", step: "Resize" }],
    failing: [{ kind: "activity", name: "Crm", lastMessage: "503" }],
    attention: {
      groups: [
        { reason: "retrying", name: "Crm", q: "a" },
        { reason: "no-worker", name: "Pack", q: "b" },
        { reason: "held", name: "Order", q: "c" },
      ],
    },
    health: {
      findings: [
        finding("instances-retrying", "Crm", "shop"),
        finding("activity-failing", "Resize", "shop"),
        finding("work-not-accepted", "Pack", "shop"),
        finding("work-not-accepted", "Ship", "shop"),
        finding("work-held", "Order", "shop"),
        finding("work-parked", "Pay", "other"),
        finding("node-down", "n2"),
      ],
    },
  } as unknown as Overview;
  const problems = problemsOf(overview, "shop");
  expect(problems.map(({ key }) => key)).toEqual(["cause:1", "a", "b", "c", "work-not-accepted 0"]);
  expect(problems[1]).toMatchObject({ error: "503" });
  expect(problems[4]).toMatchObject({ finding: { whatParts: [{ text: "Ship" }] } });
});
