import { expect, test } from "vitest";
import { hasDates, minutesOf, periodOf, rangeOf, withPeriod, withRange } from "./periods";

test("a period replaces the previous one of the same field", () => {
  const q = withPeriod("name:A created>-1h ended:today", "ended", "-24h");
  expect(q).toBe("name:A created>-1h ended>-24h");
  expect(withPeriod(q, "created", "yesterday")).toBe("name:A ended>-24h created:yesterday");
  expect(withPeriod(q, "ended", "")).toBe("name:A created>-1h");
});

test.each([
  ["ended:yesterday", "yesterday"],
  ["ended>-24h", "last 24 hours"],
  ["ended>-1d", "last 24 hours"],
  ["ended>=-1w", "last 7 days"],
  ["ended>-90m", "since 90m ago"],
  ["ended:2026-12-23", "2026-12-23"],
  ["ended>=2026-12-23T22:00:00+01:00 ended<2026-12-25", "since 2026-12-23 22:00 before 2026-12-25"],
  ["ended>-1h ended<-15m", "since 1h ago before 15m ago"],
])("%s is %s", (q, title) => expect(periodOf(`name:"ended:today" ${q}`, "ended")?.title).toBe(title));

test("other fields and quoted texts are no period", () => {
  expect(periodOf('created:today error:"ended:today"', "ended")).toBeUndefined();
});

test("a range has dates for whole days and else times with an offset, and can be edited", () => {
  const days = withRange("x", "ended", "2026-12-23T00:00", "2026-12-25T00:00", "utc");
  expect(days).toBe("x ended>=2026-12-23 ended<2026-12-25");
  const hours = withRange(days, "ended", "2026-12-23T22:30", "", "utc");
  expect(hours).toBe("x ended>=2026-12-23T22:30:00+00:00");
  expect(rangeOf(hours, "ended", "utc")).toEqual({ from: "2026-12-23T22:30", to: "" });
  expect(rangeOf(days, "ended", "utc")).toEqual({ from: "2026-12-23T00:00", to: "2026-12-25T00:00" });
});

test("only dates depend on the time zone", () => {
  expect(["ended:today", "created<2026-12-24", "a ended:yesterday"].map(hasDates)).toEqual([true, true, true]);
  expect(["ended>-1h", "created<2026-12-24T10:00:00Z", 'error:"ended:today"', ""].some(hasDates)).toBe(false);
});

test("today is as long as the day so far", () => {
  expect(minutesOf("today", Date.UTC(2026, 11, 24, 3, 7), "utc")).toBe(187);
  expect(minutesOf("-7d", 0, "utc")).toBe(10_080);
});

test("local times and negated dates need the time zone", () => {
  for (const q of ["ended>23:00", "created>2026-12-25T23:00", "-ended:today"]) expect(hasDates(q)).toBe(true);
  for (const q of ["ended>-1h", "created>2026-12-25T23:00:00Z", "duration>10s"]) expect(hasDates(q)).toBe(false);
});

test("an exact time of the server is shown in seconds, with its zone", () => {
  expect(periodOf("ended>2026-12-25T10:00:00.123456789Z", "ended")?.title).toBe("since 2026-12-25 10:00:00 UTC");
});
