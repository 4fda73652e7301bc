import { expect, test } from "vitest";
import { absolute, duration, exact, fieldOfPrinted, interval, relative, tickLabels, zoned } from "./time";

test.each([
  [-5, "<1 ms"],
  [0.4, "<1 ms"],
  [999, "999 ms"],
  [1_234, "1.23 s"],
  [9_999, "9.99 s"],
  [59_999, "59.9 s"],
  [60_000, "1 min"],
  [184_000, "3 min 4 s"],
  [3_599_999, "59 min 59 s"],
  [8_100_000, "2 h 15 min"],
  [86_400_000, "1 day"],
  [273_600_000, "3 days 4 h"],
])("%d ms is %s", (ms, words) => expect(duration(ms)).toBe(words));

test("an age has one unit and a direction", () => {
  expect(relative(0, 900)).toBe("now");
  expect(relative(0, 12_000)).toBe("12 s ago");
  expect(relative(3 * 3_600_000, 0)).toBe("in 3 h");
  expect(relative(0, 47 * 3_600_000)).toBe("47 h ago");
  expect(relative(0, 9 * 86_400_000)).toBe("9 days ago");
  expect(relative(14 * 86_400_000, 60_000)).toBe("in 14 days");
});

test("a moment is written out to the second, or to the millisecond", () => {
  expect(absolute(Date.UTC(2026, 11, 18, 1, 45, 0, 7), "utc")).toBe("2026-12-18 01:45:00");
  expect(absolute(Date.UTC(2026, 11, 18, 1, 45, 0, 7), "utc", true)).toBe("2026-12-18 01:45:00.007");
});

test("an exact time names its time zone", () => {
  expect(exact(Date.UTC(2026, 11, 18, 1, 45, 0, 7), "utc")).toBe("2026-12-18 01:45:00.007 UTC");
});

test("a printed time can be pasted into a date field", () => {
  const at = Date.UTC(2026, 11, 18, 1, 45, 0, 7);
  expect(zoned(at, "utc")).toBe("2026-12-18 01:45:00 UTC");
  const elsewhere = ["2026-12-18 07:15:00+05:30", "2026-12-17 20:45:00.007 UTC-05:00", "2026-12-18T01:45:00.007Z"];
  for (const text of [zoned(at, "local"), zoned(at, "utc", true), exact(at, "local"), ...elsewhere]) {
    expect(fieldOfPrinted(text, "utc"), text).toBe("2026-12-18T01:45");
  }
  for (const text of ["2026-12-18 01:45:00", "2026-13-18 01:45:00 UTC", "2026-12-18 01:45:00 CST"]) {
    expect(fieldOfPrinted(text, "utc"), text).toBeUndefined();
  }
});

test("an interval has the longest unit that fits evenly", () => {
  expect(interval(86_400)).toBe("every day");
  expect(interval(300)).toBe("every 5 minutes");
  expect(interval(90)).toBe("every 90 seconds");
  expect(interval(0.5)).toBe("every 0.5 seconds");
});

test("the labels of an axis differ also within a minute", () => {
  expect(tickLabels([0, 15_000, 30_000], "utc")).toEqual(["00:00:00", "00:00:15", "00:00:30"]);
  expect(tickLabels([0, 60_000], "utc")).toEqual(["00:00", "00:01"]);
});
