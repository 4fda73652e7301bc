/** Sends a change to a schedule and waits for its outcome. */
import { change, path, withQuery } from "../api/client";
import type { ScheduleChange, ScheduleRequest } from "../api/types";

/** How long the server waits for the change to be applied. After that, the schedule shows it as queued. */
const WAIT_SECONDS = 5;

/** `parts` is the path below the task hub's schedules. Throws if the change is rejected. */
export async function changeSchedule(hub: string, parts: string[], request?: ScheduleRequest): Promise<ScheduleChange> {
  const url = withQuery(path("hubs", hub, "schedules", ...parts), { wait: WAIT_SECONDS });
  const result = await change<ScheduleChange>("POST", url, request);
  if (result.outcome === "rejected") throw new Error(`The change was rejected: ${result.reason ?? "unknown reason"}`);
  return result;
}
