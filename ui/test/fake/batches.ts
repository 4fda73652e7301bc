/** Fixed responses about batch jobs. */
import type { Batch, BatchFailures, BatchOutcome, BatchPlan } from "../../src/api/types";
import { list } from "./lists";
import { iso, type Shop } from "./shop";

export function batches(now: number): Batch[] {
  const job = { hub: "default", createdAt: iso(now - 60_000), updatedAt: iso(now), failed: 0 };
  return [
    {
      ...job,
      id: "b2",
      action: "purge",
      state: "running",
      expected: 412,
      done: 125,
      skipped: 0,
      terms: [{ field: "name", text: "name:ThumbnailBatch", label: "name ThumbnailBatch" }],
    },
    {
      ...job,
      id: "b1",
      action: "suspend",
      reason: "the warehouse does not answer",
      state: "completed",
      endedAt: iso(now),
      instanceIds: 3,
      expected: 3,
      done: 1,
      skipped: 2,
    },
  ];
}

export const FAILURES: BatchFailures = {
  items: [
    { instanceId: "charge-48199", skipped: true, reason: "it has already failed" },
    { instanceId: "ship-17", skipped: true, reason: "it has already completed" },
  ],
};

export function outcome(shop: Shop): BatchOutcome {
  const items = [{ ...shop.find("order-17").row, status: "Suspended" as const }];
  return { asOf: iso(), changed: 1, followed: 1, byStatus: { Suspended: 1 }, gone: 0, items };
}

export function plan(shop: Shop): BatchPlan {
  return {
    asOf: iso(),
    matches: 84,
    complete: true,
    eligible: 84,
    sample: list(shop, "").items.slice(0, 10),
    terms: list(shop, "status:failed").terms,
  };
}
