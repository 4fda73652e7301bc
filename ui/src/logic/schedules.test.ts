import { expect, test } from "vitest";
import type { Schedule } from "../api/types";
import { command } from "./cli";
import {
  fieldsOf,
  inTimeZone,
  obstacleOf,
  optionsOf,
  requestOf,
  type ScheduleFields,
  statusOf,
  withOffset,
} from "./schedules";

const yes = { allowed: true };
const INTERVAL: Schedule = {
  id: "sales",
  entityId: "@schedule@sales",
  status: "Active",
  orchestration: "Report",
  orchestrationInput: { text: "5", bytes: 1 },
  intervalSeconds: 7_200,
  endAt: "2028-01-01T00:00:00.000Z",
  nextRunAt: "2027-01-01T00:00:00.000Z",
  actions: { pause: yes, resume: yes, delete: yes },
};
const CRON: Schedule = {
  ...INTERVAL,
  intervalSeconds: 0,
  version: "2.0",
  tags: { team: "sales" },
  cron: {
    expression: "0 6 * * *",
    description: "At 06:00",
    timeZone: "Europe/Berlin",
    overlap: "allow",
    catchUpSeconds: 600,
    upcoming: [],
    upcomingLocal: [],
    queued: 0,
    skipped: 0,
    missed: 0,
    gaps: [],
  },
};

/** Returns the options of the equivalent command, or why the form cannot be submitted. */
function submitted(schedule: Schedule | undefined, typed: Partial<ScheduleFields>): string {
  const before = fieldsOf(schedule, "utc");
  const form = { ...before, ...typed };
  const request = requestOf(form, schedule && before, "utc");
  return obstacleOf(form, request, schedule) ?? command("", [], optionsOf(request)).replace("longhaul", "").trim();
}

test("a new schedule has only the settings of its kind", () => {
  const typed = { id: "a", orchestration: "R", cron: "0 6 * * *", version: "1", tags: "a=b", instanceId: "x" };
  expect(submitted(undefined, typed)).toBe(
    "--orchestration=R --cron='0 6 * * *' --time-zone=UTC --version=1 --tag=a=b",
  );
  expect(submitted(undefined, { ...typed, kind: "interval" })).toBe("--orchestration=R --every=3600s --instance-id=x");
  expect(submitted(undefined, { ...typed, cron: " " })).toBe("Enter a cron expression.");
  expect(submitted(undefined, { ...typed, tags: "a" })).toBe("“a” is not name=value.");
});

test("an update has only the differences", () => {
  expect(submitted(CRON, {})).toBe("Nothing is changed.");
  expect(submitted(INTERVAL, { every: "120", unit: "minutes" })).toBe("Nothing is changed.");
  expect(submitted(CRON, { overlap: "skip", catchUp: "1", catchUpUnit: "days" })).toBe(
    "--overlap=skip --catch-up=86400s",
  );
  expect(submitted(CRON, { catchUp: "" })).toBe("Enter the catch-up window as a number.");
});

test("only a cron schedule can lose a setting", () => {
  expect(submitted(CRON, { input: "", version: "", end: "", tags: "" })).toBe("--clear=input,version,end,tags");
  expect(submitted(INTERVAL, { end: "" })).toContain("The SDKs cannot remove a setting.");
});

test("a schedule that starts nothing is not shown as active", () => {
  const problem = { kind: "overdue" as const, what: "", whatParts: [], advice: "", adviceParts: [] };
  expect(statusOf(CRON)).toBe("Active");
  expect(statusOf({ ...CRON, nextRunAt: undefined })).toBe("Ended");
  expect(statusOf({ ...INTERVAL, problems: [problem] })).toBe("Overdue");
  expect(statusOf({ ...INTERVAL, status: "Paused", problems: [problem] })).toBe("Paused");
});

test.each([
  ["2027-03-26T05:00:00Z", "Europe/Berlin", "Fri 2027-03-26 06:00:00+01:00"],
  ["2027-03-29T04:00:00Z", "Europe/Berlin", "Mon 2027-03-29 06:00:00+02:00"],
  ["2027-01-04T02:00:00Z", "America/St_Johns", "Sun 2027-01-03 22:30:00-03:30"],
  ["2027-01-04T02:00:00Z", "UTC", "Mon 2027-01-04 02:00:00 UTC"],
  ["2027-01-04T02:00:00Z", "Unknown/Zone", "Mon 2027-01-04 02:00:00 UTC"],
])("%s in %s", (at, zone, expected) => expect(inTimeZone(at, zone)).toBe(expected));

test("a time keeps the offset that the server has given it", () => {
  expect(withOffset("2027-01-04T23:00:00-07:00")).toBe("Mon 2027-01-04 23:00:00-07:00");
});
