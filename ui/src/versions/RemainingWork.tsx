/** The orchestrations and activities that keep a version from draining. */
import type { ReactNode } from "react";
import type { VersionRow, VersionTotal } from "../api/types";
import { count } from "../logic/numbers";
import { visible } from "../logic/phrase";
import { Open } from "./Version";

/** A list that starts collapsed, unless some of the work has no worker. */
export function RemainingWork({ hub, total, rows }: { hub: string; total: VersionTotal; rows: VersionRow[] }) {
  const open = rows.filter((it) => it.version === total.version && it.open > 0);
  if (open.length === 0 && total.activitiesByName.length === 0) return null;
  return (
    <details className="remaining-work" open={total.state === "no-worker"}>
      <summary>Work by name</summary>
      <ul>
        {open.map((row) => (
          <Item key={`orchestration ${row.name}`} name={row.name} workers={row.workers}>
            <Open hub={hub} row={row} /> open
          </Item>
        ))}
        {total.activitiesByName.map((activity) => (
          <Item key={`activity ${activity.name}`} name={activity.name} workers={activity.workers}>
            {count(activity.count)} queued or running
          </Item>
        ))}
      </ul>
    </details>
  );
}

function Item({ name, workers, children }: { name: string; workers: number; children: ReactNode }) {
  return (
    <li>
      <bdi>{visible(name, "name")}</bdi>: {children}
      {workers === 0 && <strong>, not accepted by any worker</strong>}
    </li>
  );
}
