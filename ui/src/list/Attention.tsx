/** The orchestrations that need attention: their number, and their groups with reason and remedy. */
import { Link } from "@tanstack/react-router";
import { useState } from "react";
import type { Attention, AttentionGroup } from "../api/types";
import { count, plural } from "../logic/numbers";
import { Advice } from "../parts/Advice";
import { ListLink } from "../parts/Count";
import { type Column, DataTable } from "../parts/DataTable";
import { Phrase } from "../parts/Prose";
import { Time } from "../parts/Time";

/** Number of groups that are shown initially: the largest. */
const FIRST = 8;

export function attentionText({ total, complete }: Attention): string {
  if (total === 0)
    return complete ? "No orchestration needs attention" : "Not all orchestrations have been checked yet";
  return `${complete ? "" : "At least "}${count(total)} ${total === 1 ? "needs" : "need"} attention`;
}

interface Props {
  attention: Attention;
  /** Task hub of the groups that name none. */
  hub: string;
  /** The filter of the list below the groups. */
  q?: string;
}

export function AttentionGroups({ attention: { groups, total }, hub, q }: Props) {
  const [all, setAll] = useState(false);
  if (groups.length === 0) return null;
  const rows = groups.map((group) => ({ ...group, hub: group.hub ?? hub }));
  const largest = [...rows].sort((a, b) => b.count - a.count).slice(0, FIRST);
  const shown = all ? rows : rows.filter((row) => largest.includes(row));
  const unlisted = total - groups.reduce((sum, group) => sum + group.count, 0);
  return (
    <>
      <DataTable
        label="Reasons for attention"
        narrow={["count", ["reason", "hub", "remedy"], "since"]}
        columns={COLUMNS}
        rows={shown}
        rowKey={(row) => `${row.hub} ${row.q}`}
        hidden={rows.every((row) => row.hub === hub) ? ["hub"] : []}
        rowClass={(row) => (row.q === q ? "picked" : undefined)}
      />
      {shown.length < rows.length ? (
        <button type="button" className="quiet small" onClick={() => setAll(true)}>
          {plural(rows.length - shown.length, "more reason")}
        </button>
      ) : (
        unlisted > 0 && <p className="faint small">and {count(unlisted)} with other reasons</p>
      )}
    </>
  );
}

const COLUMNS: Column<AttentionGroup & { hub: string }>[] = [
  { id: "count", title: "Instances", number: true, cell: (row) => <b>{count(row.count)}</b> },
  {
    id: "reason",
    title: "Reason",
    className: "sentence reason",
    cell: (row) => (
      <ListLink hub={row.hub} search={{ q: row.q }}>
        <Phrase text={row.text} parts={row.textParts} />
      </ListLink>
    ),
  },
  { id: "hub", title: "Task hub", cell: (row) => row.hub },
  {
    id: "remedy",
    title: "Suggested fix",
    wide: true,
    className: "sentence",
    cell: (row) => <Advice text={row.remedy} parts={row.remedyParts} hub={row.hub} />,
  },
  {
    id: "since",
    title: "First",
    cell: (row) =>
      row.instanceId ? (
        <Link to="/hubs/$hub/orchestrations/$id" params={{ hub: row.hub, id: row.instanceId }}>
          <Time at={row.since} />
        </Link>
      ) : (
        <Time at={row.since} />
      ),
  },
];
