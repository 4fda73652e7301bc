import { expect, test } from "vitest";
import { inWords, split } from "./attempts";

test("queue time and time at the worker are apart if the start is known", () => {
  expect(inWords(split(0, 12, 1_912))).toBe("12 ms queued, 1.90 s executing");
  expect(inWords(split(0, undefined, 1_912))).toBe("1.91 s queued or executing");
});

test("differences between the clocks of nodes do not lead to negative times", () => {
  expect(split(100, 90, 200)).toEqual({ total: 100, queued: 0, ran: 100 });
  expect(split(100, 250, 200)).toEqual({ total: 100, queued: 100, ran: 0 });
});
