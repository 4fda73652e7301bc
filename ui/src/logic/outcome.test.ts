import { expect, test } from "vitest";
import type { BatchOutcome } from "../api/types";
import { outcomeText } from "./outcome";

const outcome = (more: Partial<BatchOutcome>): BatchOutcome => ({
  asOf: "",
  changed: 50,
  followed: 50,
  byStatus: {},
  gone: 0,
  items: [],
  ...more,
});
const ended = { state: "completed", action: "rewind" } as const;
const text = (more: Partial<BatchOutcome>, job: Parameters<typeof outcomeText>[0] = ended) =>
  outcomeText(job, outcome(more)).text;

test("all have completed only if every changed instance has", () => {
  expect(outcomeText(ended, outcome({ byStatus: { Completed: 50 } }))).toEqual({
    text: "All 50 have completed.",
    tone: "ok",
  });
  expect(text({ byStatus: { Completed: 50 } }, { ...ended, state: "running" })).toBe("Of 50: 50 completed.");
  expect(text({ byStatus: { Completed: 49 }, gone: 1 })).toBe("Of 50: 49 completed, 1 purged since.");
  expect(text({ changed: 12_000, followed: 10_000, byStatus: { Completed: 10_000 } })).toBe(
    "The first 10,000 of 12,000: 10,000 completed.",
  );
});

test("instances that failed again or still run are named", () => {
  const byStatus = { Completed: 45, Failed: 3, Running: 2 };
  expect(outcomeText(ended, outcome({ byStatus }))).toEqual({
    text: "Of 50: 45 completed, 3 failed again, 2 still running.",
    tone: "warning",
  });
  expect(text({ byStatus }, { ...ended, action: "resume" })).toContain("3 failed, 2 still");
});

test("a job without changes does not claim any", () => {
  expect(text({ changed: 0, followed: 0 })).toBe("Nothing was changed.");
  expect(text({ changed: 0, followed: 0 }, { ...ended, state: "running" })).toBe("No outcome is known yet.");
});

test("an interrupted job claims neither nothing nor all", () => {
  const interrupted = { ...ended, interrupted: true };
  expect(text({ changed: 0, followed: 0 }, interrupted)).toBe("No outcome is known.");
  expect(text({ byStatus: { Completed: 50 } }, interrupted)).toBe("Of 50: 50 completed.");
});
