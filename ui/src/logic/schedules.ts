/** Converts between schedules and their form, and describes their status and times. */
import type { Schedule, ScheduleOverlap, ScheduleProblemKind, ScheduleRequest, ScheduleSetting } from "../api/types";
import { inputOptions, type Option } from "./cli";
import { readTags, writeTags } from "./tags";
import { absolute, timeOfField, type TimeStyle, zoneOf } from "./time";

export const UNITS = { days: 86_400, hours: 3_600, minutes: 60, seconds: 1 };
export type Unit = keyof typeof UNITS;

export interface ScheduleFields {
  kind: "cron" | "interval";
  id: string;
  orchestration: string;
  input: string;
  start: string;
  end: string;
  cron: string;
  timeZone: string;
  overlap: ScheduleOverlap;
  catchUp: string;
  catchUpUnit: Unit;
  version: string;
  tags: string;
  every: string;
  unit: Unit;
  instanceId: string;
}

const DEFAULT_CATCH_UP = UNITS.days;

/** The settings that an update can remove, with their fields. The CLI uses the names of the fields. */
const CLEARABLE = [
  ["input", "input"],
  ["version", "version"],
  ["start", "startAt"],
  ["end", "endAt"],
] as const satisfies [keyof ScheduleFields, ScheduleSetting][];

function inLargestUnit(seconds: number): [string, Unit] {
  const unit = (Object.keys(UNITS) as Unit[]).find((name) => seconds % UNITS[name] === 0) ?? "seconds";
  return [String(seconds / UNITS[unit]), unit];
}

/** Returns the initial values of the form: those of `schedule`, or the defaults for a new cron schedule. */
export function fieldsOf(schedule: Schedule | undefined, style: TimeStyle): ScheduleFields {
  const [every, unit] = inLargestUnit(schedule?.intervalSeconds || UNITS.hours);
  const [catchUp, catchUpUnit] = inLargestUnit(schedule?.cron?.catchUpSeconds ?? DEFAULT_CATCH_UP);
  return {
    kind: schedule && !schedule.cron ? "interval" : "cron",
    id: schedule?.id ?? "",
    orchestration: schedule?.orchestration ?? "",
    input: schedule?.orchestrationInput?.text ?? "",
    start: fieldOf(schedule?.startAt, style),
    end: fieldOf(schedule?.endAt, style),
    cron: schedule?.cron?.expression ?? "",
    timeZone: schedule?.cron?.timeZone ?? zoneOf(style),
    overlap: schedule?.cron?.overlap ?? "queue",
    catchUp,
    catchUpUnit,
    version: schedule?.version ?? "",
    tags: writeTags(schedule?.tags ?? {}),
    every,
    unit,
    instanceId: schedule?.orchestrationInstanceId ?? "",
  };
}

/** Returns the value of a date field that shows this time. */
export function fieldOf(at: string | undefined, style: TimeStyle): string {
  return at === undefined ? "" : absolute(Date.parse(at), style).replace(" ", "T");
}

/** Returns the time in a date field for a request, or nothing if the field is empty. */
export function timeOf(field: string | undefined, style: TimeStyle): string | undefined {
  const at = field ? timeOfField(field, style) : NaN;
  return Number.isNaN(at) ? undefined : new Date(at).toISOString();
}

const secondsOf = (amount: string, unit: Unit) => (amount.trim() === "" ? NaN : Number(amount) * UNITS[unit]);

/** Returns the request for a form. `before` has the stored values in an update, which sends only the differences. */
export function requestOf(form: ScheduleFields, before: ScheduleFields | undefined, style: TimeStyle): ScheduleRequest {
  const changed = (key: keyof ScheduleFields) => (form[key] === before?.[key] ? "" : form[key].trim()) || undefined;
  const common = {
    id: changed("id"),
    orchestration: changed("orchestration"),
    inputText: changed("input"),
    startAt: timeOf(changed("start"), style),
    endAt: timeOf(changed("end"), style),
  };
  if (form.kind === "interval") {
    const seconds = secondsOf(form.every, form.unit);
    return {
      ...common,
      intervalSeconds: before && seconds === secondsOf(before.every, before.unit) ? undefined : seconds,
      orchestrationInstanceId: changed("instanceId"),
    };
  }
  const catchUp = secondsOf(form.catchUp, form.catchUpUnit);
  const oldCatchUp = before ? secondsOf(before.catchUp, before.catchUpUnit) : DEFAULT_CATCH_UP;
  const clear = CLEARABLE.filter(([key]) => before?.[key] && form[key].trim() === "").map(([, setting]) => setting);
  return {
    ...common,
    cron: changed("cron"),
    timeZone: changed("timeZone"),
    overlap: form.overlap === (before?.overlap ?? "queue") ? undefined : form.overlap,
    catchUpSeconds: catchUp === oldCatchUp ? undefined : catchUp,
    version: changed("version"),
    tags: form.tags === (before?.tags ?? "") ? undefined : readTags(form.tags).tags,
    clear: clear.length > 0 ? clear : undefined,
  };
}

/** Returns why a form cannot be submitted yet. `schedule` is the one that is being edited. */
export function obstacleOf(
  form: ScheduleFields,
  request: ScheduleRequest,
  schedule: Schedule | undefined,
): string | undefined {
  const stored = {
    input: schedule?.orchestrationInput?.text,
    instanceId: schedule?.orchestrationInstanceId,
    start: schedule?.startAt,
    end: schedule?.endAt,
  };
  const ofKind =
    form.kind === "cron"
      ? [
          form.cron.trim() === "" && "Enter a cron expression.",
          form.timeZone.trim() === "" && "Enter a time zone.",
          !(secondsOf(form.catchUp, form.catchUpUnit) >= 0) && "Enter the catch-up window as a number.",
          request.tags && readTags(form.tags).wrong,
        ]
      : [
          !(secondsOf(form.every, form.unit) >= 1) && "The interval must be at least 1 second.",
          (["input", "instanceId", "start", "end"] as const).some((key) => stored[key] && form[key].trim() === "") &&
            "The SDKs cannot remove a setting. Delete the schedule, and create it again.",
        ];
  return [
    form.id.trim() === "" && "The schedule needs an ID.",
    form.orchestration.trim() === "" && "The orchestration needs a name.",
    ...ofKind,
    schedule?.orchestrationInput?.truncated &&
      request.inputText !== undefined &&
      "The input is too long to be edited here.",
    Object.values(request).every((value) => value === undefined) && "Nothing is changed.",
  ].find((reason) => typeof reason === "string");
}

/** Returns the options of `longhaul schedule create` or `set` that send the same request. */
export function optionsOf(request: ScheduleRequest): Record<string, Option> {
  const duration = (seconds: number | undefined) => (Number.isFinite(seconds) ? `${seconds}s` : undefined);
  const tags = request.tags && Object.entries(request.tags).map(([key, value]) => `${key}=${value}`);
  const cleared: string[] = CLEARABLE.filter(([, setting]) => request.clear?.includes(setting)).map(([key]) => key);
  return {
    orchestration: request.orchestration,
    cron: request.cron,
    "time-zone": request.timeZone,
    every: duration(request.intervalSeconds),
    ...inputOptions(request.inputText ?? ""),
    version: request.version,
    tag: tags,
    overlap: request.overlap,
    "catch-up": duration(request.catchUpSeconds),
    "instance-id": request.orchestrationInstanceId,
    start: request.startAt,
    end: request.endAt,
    clear: [...cleared, ...(tags?.length === 0 && request.id === undefined ? ["tags"] : [])].join(","),
  };
}

const PROBLEMS: Record<ScheduleProblemKind, string> = {
  stopped: "Stopped",
  overdue: "Overdue",
  cannotStart: "Cannot start",
  runsPending: "Runs pending",
  runsDropped: "Dropped runs",
  runsLate: "Running late",
  runsSkipped: "Skipping runs",
  runsMissed: "Missed runs",
  duplicateId: "Duplicate ID",
};

/** Returns whether a problem keeps a schedule from running at all. */
export function isCritical(kind: ScheduleProblemKind): boolean {
  return kind === "stopped" || kind === "overdue" || kind === "cannotStart" || kind === "runsPending";
}

/** Returns whether an instance ID has the form of a cron schedule's run, which ends in the due time. */
export function hasDueTime(instanceId: string): boolean {
  return /.-\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ$/.test(instanceId);
}

/** Returns what identifies a schedule in paths and commands: its ID, or its entity if another schedule has the same ID. */
export function addressOf({ id, entityId, problems }: Schedule): string {
  return problems?.some(({ kind }) => kind === "duplicateId") ? entityId : id;
}

/** Returns the status as the CLI shows it: a problem replaces `Active`. */
export function statusOf({ status, problems: [problem] = [], cron, nextRunAt, external }: Schedule): string {
  if (status === "Active" && problem) return PROBLEMS[problem.kind];
  if (status === "Active" && cron && nextRunAt === undefined) return "Ended";
  return external ? "Stored externally" : status;
}

/** Formats a time in a schedule's zone, such as `Mon 2027-03-29 06:00:00+02:00`. Uses UTC if the browser lacks the zone. */
export function inTimeZone(at: string, timeZone: string): string {
  let format: Intl.DateTimeFormat;
  try {
    format = new Intl.DateTimeFormat("en-US", { timeZone, timeZoneName: "longOffset" });
  } catch {
    return inTimeZone(at, "UTC");
  }
  return withOffset(at, format.format(Date.parse(at)));
}

/** Formats a time with the UTC offset at the end of `source`. By default, that is the time's own offset. */
export function withOffset(at: string, source = at): string {
  const moment = Date.parse(at);
  const [, sign, hours = "00", minutes = "00"] = /([+-])(\d\d):(\d\d)$/.exec(source) ?? [];
  const shift = (sign === "-" ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * 60_000;
  const weekday = new Date(moment + shift).toUTCString().slice(0, 3);
  return `${weekday} ${absolute(moment + shift, "utc")}${shift === 0 ? " UTC" : `${sign}${hours}:${minutes}`}`;
}
