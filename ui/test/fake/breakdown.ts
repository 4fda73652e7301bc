/** Counts matching instances by status and by cause. */
import type { Attention, AttentionGroup, Breakdown, Cause } from "../../src/api/types";
import { term } from "../../src/logic/filter";
import { causeId } from "./filter";
import { inParts } from "./phrase";
import { iso, type Shop } from "./shop";

const CAUSES_MAX = 50;

export function breakdown(shop: Shop, selection: { q?: string; zone?: string; root?: boolean }): Breakdown {
  const { rows, terms } = shop.select(selection);
  const byStatus: Breakdown["byStatus"] = {};
  const causes = new Map<string, Cause>();
  for (const { status, cause, completedAt: at = iso(), name, instanceId } of rows) {
    byStatus[status] = (byStatus[status] ?? 0) + 1;
    if (cause === undefined) continue;
    const known = causes.get(cause);
    if (!known)
      causes.set(cause, {
        cause,
        count: 1,
        orchestrations: [name],
        first: at,
        last: at,
        instanceId,
        q: term("cause", causeId(cause)),
      });
    else {
      known.count += 1;
      if (!known.orchestrations.includes(name)) known.orchestrations.push(name);
      if (at < known.first) known.first = at;
      if (at > known.last) Object.assign(known, { last: at, instanceId });
    }
  }
  const frequent = [...causes.values()].sort((a, b) => b.count - a.count).slice(0, CAUSES_MAX);
  return { asOf: iso(), total: rows.length, complete: true, byStatus, causes: frequent, terms };
}

export function attention(shop: Shop, hub?: string): Attention {
  const { rows } = shop.select({ q: "attention:any" });
  const groups = new Map<string, AttentionGroup>();
  for (const { attention: it, instanceId } of rows) {
    const q = term("attention", `${it!.reason}=${it!.name}`);
    const remedy = "start a worker that has registered it; `longhaul worker list` shows the connected ones";
    const count = (groups.get(q)?.count ?? 0) + 1;
    groups.set(q, { ...it!, ...(hub && { hub }), remedy, remedyParts: inParts(remedy), instanceId, q, count });
  }
  return { asOf: iso(), total: rows.length, complete: true, groups: [...groups.values()] };
}
