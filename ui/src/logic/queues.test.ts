import { expect, test } from "vitest";
import { optionsOf, patchOf, readRate, textsOf } from "./queues";

test("a rate is read with its unit", () => {
  expect(readRate("30/m")).toEqual({ limit: 30, unit: "minute", seconds: 60 });
  expect(readRate(undefined)).toEqual({ limit: undefined, unit: "second", seconds: 1 });
});

test("a patch has only the changed settings", () => {
  const before = textsOf({ activities: ["A", "B"], concurrency: 20, rate: "5/s", timeout: "2m" });
  expect(patchOf(before, before)).toEqual({});
  const patch = patchOf(before, { ...before, activities: "A , C*,", rate: " ", maxDeliveries: "5", burst: "1.5" });
  expect(patch).toEqual({ activities: ["A", "C*"], rate: null, maxDeliveries: 5, burst: "1.5" });
  expect(optionsOf(patch)).toEqual({ activities: "A,C*", rate: "none", "max-deliveries": "5", burst: "1.5" });
});

test("a switch is turned on and off", () => {
  const [off, on] = [textsOf({}), textsOf({ uncancelable: true })];
  expect(textsOf({ uncancelable: false })).toEqual(off);
  expect([patchOf(off, on), patchOf(on, off)]).toEqual([{ uncancelable: true }, { uncancelable: false }]);
  expect(optionsOf(patchOf(on, off))).toEqual({ uncancelable: "false" });
});
