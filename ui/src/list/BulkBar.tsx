/** Bulk actions on the selected orchestrations, or on all that match the filter. They run as jobs on the server. */
import { Link } from "@tanstack/react-router";
import { useState } from "react";
import { Button as AriaButton, Menu, MenuItem, MenuTrigger, Popover } from "react-aria-components";
import type { BatchAction, OrchestrationRow } from "../api/types";
import { hasAttention, hasLastError } from "../logic/filter";
import { plural } from "../logic/numbers";
import { Button, ChangeButton } from "../parts/Button";
import { useObstacle } from "../parts/useObstacle";
import { BULK_ACTION_NAMES, BULK_ACTIONS } from "./bulkActions";
import { BulkDialog, type Which } from "./BulkDialog";

interface Props {
  hub: string;
  q: string;
  root: boolean;
  /** Time zone of dates in `q`. */
  zone: string | undefined;
  /** Time of the list that is shown; undefined while it is still that of the previous filter. */
  asOf: string | undefined;
  rows: OrchestrationRow[];
  picked: ReadonlySet<string>;
  clear: () => void;
}

export function BulkBar({ hub, q, root, zone, asOf, rows, picked, clear }: Props) {
  const [asked, setAsked] = useState<{ action: BatchAction; which: Which }>();
  const obstacle = useObstacle({ right: "manage", hub });
  const dialog = asked && <BulkDialog hub={hub} {...asked} onClose={() => setAsked(undefined)} />;
  if (picked.size === 0) {
    if (obstacle || asOf === undefined) return null;
    const which = { q, root, asOf, ...(zone && { zone }) };
    return (
      <div className="line small soft">
        {likelyActions(q, rows).map((action) => (
          <Button key={action} onClick={() => setAsked({ action, which })}>
            {action === "retry" ? "Retry all matches now…" : `${BULK_ACTIONS[action].title} all matches…`}
          </Button>
        ))}
        <MenuTrigger>
          <AriaButton className="button plain tiny">
            {q === "" ? "Batch job on all…" : "Batch job on all matches…"}
          </AriaButton>
          <Popover className="popover" placement="top start">
            <Menu
              className="menu"
              aria-label="Batch jobs"
              onAction={(key) => setAsked({ action: key as BatchAction, which })}
            >
              {BULK_ACTION_NAMES.map((action) => (
                <MenuItem key={action} id={action} className="menu-item">
                  {BULK_ACTIONS[action].title}…
                </MenuItem>
              ))}
            </Menu>
          </Popover>
        </MenuTrigger>
        {dialog}
      </div>
    );
  }
  return (
    <div className="bulk" role="region" aria-label="Selected orchestrations">
      <strong>{plural(picked.size, "orchestration")}</strong>
      <span className="grow" />
      {picked.size === 2 && <CompareLink hub={hub} ids={[...picked]} />}
      {BULK_ACTION_NAMES.map((action) => (
        <ChangeButton
          key={action}
          needs={{ right: "manage", hub }}
          tone="plain"
          onClick={() => setAsked({ action, which: { instanceIds: [...picked] } })}
        >
          {BULK_ACTIONS[action].title}
        </ChangeButton>
      ))}
      <Button onClick={clear}>Clear selection</Button>
      {dialog}
    </div>
  );
}

/** Returns the actions that fit all listed orchestrations, and are the likely next step. */
function likelyActions(q: string, rows: OrchestrationRow[]): BatchAction[] {
  const all = (test: (row: OrchestrationRow) => boolean) => rows.length > 0 && rows.every(test);
  if (all((row) => row.status === "Failed")) return ["rewind"];
  if (all((row) => row.status === "Suspended" || row.attention?.reason === "suspended")) return ["resume"];
  if (all((row) => ["retrying", "parked", "held"].includes(row.attention?.reason ?? ""))) return ["retry", "terminate"];
  if (all((row) => row.cancellation?.state === "ignored")) return ["retry", "terminate"];
  // They may be compensating, which a termination would interrupt without a warning.
  if (all((row) => row.cancellation?.state === "deferred")) return ["cancel"];
  if (hasLastError(q) && rows.length > 0) return ["retry"];
  // With another filter, the next page may have orchestrations that are fine.
  return hasAttention(q) && rows.length > 0 ? ["terminate"] : [];
}

function CompareLink({ hub, ids: [a = "", b = ""] }: { hub: string; ids: string[] }) {
  return (
    <Link to="/hubs/$hub/compare" params={{ hub }} search={{ a, b }} className="button plain">
      Compare
    </Link>
  );
}
