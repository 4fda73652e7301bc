import { expect, test } from "vitest";
import type { Queue } from "../api/types";
import { optionsOf, patchOf, readRate, type Sample, textsOf, valuesOf, withSample } from "./queues";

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

test("samples have gaps for missed steps, and are kept for ten minutes", () => {
  const add = (samples: Sample[], second: number) =>
    withSample(samples, new Date(second * 1_000).toISOString(), { running: second } as Queue);
  const running = (seconds: number[]) => valuesOf(seconds.reduce(add, []), (queue) => queue.running);
  expect(running([0, 3, 6, 16]).slice(0, 5)).toEqual([3, 6, null, 16, null]);
  const later = running([0, 6, 600]);
  expect([later.length, later[0], later.at(-1)]).toEqual([120, 6, 600]);
});
