import { expect, test } from "vitest";
import type { RunStep } from "../api/types";
import { command } from "./cli";
import { eventNames, fieldsOf, flagsOf, startsOf } from "./rewinds";

test("requests and commands have only the options that apply", () => {
  expect(fieldsOf({ call: 2, dropEvents: true, reopen: false })).toEqual({ dropEvents: true });
  const options = { from: "pay", call: 4, failedCall: true, reopen: true };
  expect(fieldsOf(options)).toEqual({ from: "pay", failedCall: true, reopen: true });
  expect(command("batch create", [], flagsOf(options))).toBe("longhaul batch create --reopen --from=pay --call=failed");
});

test("calls are numbered if their name repeats", () => {
  const steps = [{ name: "reserve", call: 1 }, { name: "" }, { name: "pay", call: 1 }, { name: "pay", call: 2 }];
  const titles = (...known: Parameters<typeof startsOf>) => startsOf(...known).map(([, title]) => title);
  expect(titles(steps as RunStep[], { from: "reserve" })).toEqual([
    "Everything from reserve",
    "From reserve",
    "From pay, call 1",
    "From pay, call 2",
  ]);
});

test("late events are listed by name, as far as the names are known", () => {
  expect(eventNames({ kept: 5, names: { approval: 1, payment: 2 } })).toBe(": approval, payment (2), and 2 more");
  expect(eventNames({ kept: 5 })).toBe("");
});
