/** Batch jobs of the fake server. They take some time, so that tests can observe progress and cancel them. */
import type {
  ActionPermit,
  Batch,
  BatchOutcome,
  BatchPlan,
  BatchRequest,
  OrchestrationRow,
  Session,
} from "../../src/api/types";
import { iso, permits, Refused, type Shop } from "./shop";

const STEP_MS = 40;
const PER_STEP = 25;

function chosen(shop: Shop, request: BatchRequest): OrchestrationRow[] {
  if (request.instanceIds) return request.instanceIds.map((id) => shop.find(id).row);
  const { asOf } = request;
  return shop.select(request).rows.filter(({ completedAt }) => !asOf || !completedAt || completedAt <= asOf);
}

/** A job starts only ended instances again. */
function permit({ status, completedAt }: OrchestrationRow, action: BatchRequest["action"]): ActionPermit {
  if (action === "restart" && !completedAt) return { allowed: false, reason: "It has not ended." };
  return permits(status)[action];
}

export function plan(shop: Shop, request: BatchRequest): BatchPlan {
  const rows = chosen(shop, request);
  const eligible = rows.filter((row) => permit(row, request.action).allowed).length;
  return {
    asOf: request.asOf ?? iso(),
    matches: rows.length,
    complete: true,
    eligible,
    sample: rows.slice(0, 10),
    terms: shop.select(request).terms,
  };
}

export function begin(shop: Shop, hub: string, request: BatchRequest, caller?: Session): Batch {
  if (request.instanceIds === undefined && request.confirm !== hub)
    throw new Refused(400, "invalid_argument", "Confirm with the name of the task hub.", { field: "confirm" });
  const rows = chosen(shop, request);
  const batch = {
    id: `b${shop.batches.length + 1}`,
    hub,
    ...(caller?.subject && { createdBy: caller.name ?? caller.subject }),
    action: request.action,
    ...(request.reason ? { reason: request.reason } : {}),
    ...(request.action === "restart" ? { newInstanceIds: request.newInstanceIds ?? true } : {}),
    ...(request.instanceIds ? { instanceIds: request.instanceIds.length } : { terms: shop.select(request).terms }),
    state: "running" as Batch["state"],
    createdAt: iso(),
    updatedAt: iso(),
    expected: rows.length,
    done: 0,
    skipped: 0,
    failed: 0,
    failures: [] as { instanceId: string; skipped: boolean; reason: string }[],
    instances: [] as string[],
  };
  shop.batches.unshift(batch);
  const step = () => {
    if (batch.state !== "running") return;
    for (const row of rows.splice(0, PER_STEP)) {
      const { allowed, reason } = permit(row, request.action);
      if (allowed) {
        const { newInstanceIds: newInstanceId = true } = request;
        const changed = shop.act(row.instanceId, request.action, { reason: request.reason, newInstanceId });
        batch.instances.push(changed.instanceId);
        batch.done += 1;
      } else {
        batch.skipped += 1;
        batch.failures.push({ instanceId: row.instanceId, skipped: true, reason: reason! });
      }
    }
    Object.assign(batch, { updatedAt: iso() });
    if (rows.length > 0) setTimeout(step, STEP_MS).unref();
    else Object.assign(batch, { state: "completed", endedAt: iso() });
  };
  setTimeout(step, STEP_MS).unref();
  return batch;
}

export function outcome(shop: Shop, id: string): BatchOutcome {
  const ids = findBatch(shop, id).instances;
  const rows = ids.flatMap((id) => shop.instances.get(id)?.row ?? []);
  const byStatus: BatchOutcome["byStatus"] = {};
  for (const { status } of rows) byStatus[status] = (byStatus[status] ?? 0) + 1;
  const rank = ({ status }: OrchestrationRow) => (status === "Failed" ? 0 : 1);
  const items = rows.filter(({ status }) => status !== "Completed").sort((a, b) => rank(a) - rank(b));
  const [changed, gone] = [ids.length, ids.length - rows.length];
  return { asOf: iso(), changed, followed: changed, byStatus, gone, items: items.slice(0, 200) };
}

export function findBatch(shop: Shop, id: string): Shop["batches"][number] {
  const found = shop.batches.find((batch) => batch.id === id);
  if (!found) throw new Refused(404, "not_found", `There is no bulk action “${id}” in this task hub.`);
  return found;
}
