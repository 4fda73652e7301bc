import { expect, test } from "vitest";
import type { Attempt, RunStep } from "../api/types";
import { childrenWith, type Choices, rowsOf } from "./rows";
import { admits, density, stagesOf, timesOf, titleOf, titleOfGroup } from "./steps";

const at = (ms: number) => new Date(ms).toISOString();

/** A step from the event `index` to the event `end`. Their times are the same numbers, in milliseconds. */
function step(
  name: string,
  index: number,
  end?: number,
  more: Partial<RunStep> = {},
  attempt: Partial<Attempt> = {},
): RunStep {
  const ended = end === undefined ? {} : { resultIndex: end, endedAt: at(end) };
  const attempts = [{ index, scheduledAt: at(index), ...ended, ...attempt }];
  return {
    index,
    number: index,
    kind: "activity",
    name,
    state: end === undefined ? "pending" : "completed",
    attempts,
    ...more,
  };
}

const many = (length: number, make: (place: number) => RunStep) => Array.from({ length }, (_, place) => make(place));
const shape = (steps: RunStep[]) =>
  stagesOf(steps).map((stage) => stage.map((item) => `${item[0].name}${item.length}`).join(" "));

test("steps that overlap share a stage, and a timer holds none open", () => {
  const timeout = step("T", 6, undefined, { kind: "timer" });
  expect(shape([step("A", 0, 1), step("B", 2, 5), step("C", 3, 4), timeout, step("D", 7, 8)])).toEqual([
    "A1",
    "B1 C1",
    "T1",
    "D1",
  ]);
});

test("five steps of one name are one item, side by side or in a row", () => {
  expect(shape([...many(5, (n) => step("A", n, 10 + n)), step("B", 6, 7)])).toEqual(["A5 B1"]);
  expect(shape(many(4, (n) => step("A", n, 10 + n)))).toEqual(["A1 A1 A1 A1"]);
  expect(shape([...many(6, (n) => step("A", 2 * n, 2 * n + 1)), step("B", 20, 21)])).toEqual(["A6", "B1"]);
});

function rows(all: Record<string, RunStep[]>, choices: Partial<Choices> = {}): string[] {
  const steps = new Map(Object.entries(all).map(([id, items]) => [id, { asOf: at(0), executionId: "e", items }]));
  const tree = { root: "root", steps, errors: new Map(), open: new Set(steps.keys()) };
  return rowsOf(tree, { extents: new Map(), ...choices }).map((row) => {
    const text =
      row.kind === "step"
        ? `#${row.step.number}`
        : row.kind === "remark"
          ? row.text
          : `${row.kind} of ${row.steps.length}`;
    return "  ".repeat(row.depth) + text;
  });
}

const fanOut = many(500, (n) =>
  step("Resize", n, n === 7 ? 9_000 : 500 + n, { input: `img-${n}.jpg`, ...(n === 377 && { state: "failed" }) }),
);

test("a fan-out opens with the failed and the slowest, and counts the rest", () => {
  expect(rows({ root: fanOut })).toEqual(["group of 500", "  #377", "  #7", "  rest of 498"]);
  expect(rows({ root: fanOut.slice(0, 300) })).toEqual(["group of 300"]);
  expect(rows({ root: fanOut.slice(0, 300) }, { selection: { instanceId: "root", event: 12 } })).toContain("  #12");
});

test("a search finds steps in groups and in open children, and keeps the way to them", () => {
  const child = step("Batch", 2, 3, { kind: "sub-orchestration" }, { instanceId: "child" });
  const all = { root: [step("List", 0, 1), child], child: fanOut };
  const found = (text: string, onlyTrouble = false) => rows(all, { admits: admits({ text, onlyTrouble }, String) });
  expect(found("IMG-42.")).toEqual(["#2", "  group of 500", "    #42"]);
  expect(found("", true)).toEqual(["#2", "  group of 500", "    #377"]);
  expect(found("#0")).toEqual(["#0", "#2", "  group of 500", "    #0"]);
  expect(found("nothing")).toEqual([]);
});

test("a child with the id of its ancestor is not opened again", () => {
  expect(rows({ root: [step("Again", 0, 1, { kind: "sub-orchestration" }, { instanceId: "root" })] })).toEqual(["#0"]);
});

test("the queue time is known only if no earlier worker or leader may have had the item", () => {
  const ended = { index: 0, scheduledAt: at(0), startedAt: at(30), endedAt: at(100) };
  expect(timesOf(ended, 0)).toMatchObject({ queued: 30, ran: 70 });
  expect(timesOf({ ...ended, redelivered: true }, 0).queued).toBeUndefined();
  const [pending, live] = [
    { index: 0, scheduledAt: at(0) },
    { kind: "activity", state: "at-worker", since: at(40) } as const,
  ];
  expect(timesOf(pending, 100, live)).toMatchObject({ queued: 40, ran: 60 });
  expect(timesOf(pending, 100, { ...live, state: "queued" })).toMatchObject({ queued: 100, ran: 0 });
  for (const doubt of [{ takenOver: true }, { redelivered: true }])
    expect(timesOf(pending, 100, { ...live, ...doubt }).queued).toBeUndefined();
});

test("attempts without a result do not count as work that was done", () => {
  const steps = [step("A", 0, 15, {}, { failure: "no" }), step("A", 10)];
  expect(density(steps, (time) => time / 40, 4, 40)).toEqual({
    ran: [1, 1, 0, 0],
    all: [1, 2, 1, 1],
    failed: [0, 1, 0, 0],
  });
});

test("a group has a display name only if all its steps have the same", () => {
  const named = step("A", 0, 1, { displayName: "Notify" });
  expect(titleOfGroup([named, named])).toBe("Notify × 2");
  expect(titleOfGroup([named, step("A", 2)])).toBe("A × 2");
});

/** Steps that follow each other, with one letter for each. `T` is a timer. */
const inRow = (letters: string) =>
  [...letters].map((name, n) => step(name, 2 * n, 2 * n + 1, name === "T" ? { kind: "timer", name: "" } : {}));

test.each([
  [`X${"AT".repeat(25)}AY`, ["X1", "A51", "Y1"]],
  ["ABCD".repeat(3), ["A12"]],
  ["AAB".repeat(4), ["A12"]],
  [`${"AB".repeat(5)}X${"CD".repeat(5)}`, ["A10", "X1", "C10"]],
  ["ABABAB", ["A1", "B1", "A1", "B1", "A1", "B1"]],
])("the loops in %s are one item each", (letters, expected) => expect(shape(inRow(letters))).toEqual(expected));

test("a loop counts its rounds, opens with the last one, and keeps its order", () => {
  const polling = inRow(`${"AT".repeat(25)}A`);
  expect(titleOfGroup(stagesOf(polling)[0]![0]!)).toBe("Loop × 26: A, Timer");
  const opened = (extent: "notable" | "all") =>
    rows({ root: polling }, { extents: new Map([["group 0 root", extent]]) });
  expect(opened("notable")).toEqual(["group of 51", "  #0", "  #98", "  #100", "  rest of 48"]);
  expect(opened("all").slice(1)).toEqual(polling.map(({ number }) => `  #${number}`));
});

test("a search opens the way to a match in a grandchild, and no other child", () => {
  const call = (instanceId: string) => step("Sub", 0, 1, { kind: "sub-orchestration" }, { instanceId });
  const all = { root: [call("a"), call("b")], a: [call("root"), call("aa")], aa: fanOut, b: [step("List", 0, 1)] };
  const steps = new Map(Object.entries(all).map(([id, items]) => [id, { asOf: at(0), executionId: "e", items }]));
  const found = childrenWith(steps, "root", admits({ text: "img-42.", onlyTrouble: false }, String));
  expect([...found].sort()).toEqual(["a", "aa"]);
});

test.each([
  ["@dafx-helper@1", "Agent helper"],
  ["@dafx-v2-helper@1", "Agent helper"],
  ["@job@1", "run"],
])("a call of run on %s is titled %s", (instanceId, title) =>
  expect(titleOf(step("run", 0, 1, { kind: "entity" }, { instanceId }))).toBe(title),
);
