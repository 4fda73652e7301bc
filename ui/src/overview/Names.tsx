/** Figures by orchestration name. */
import { useState } from "react";
import type { NameSummary } from "../api/types";
import { NOT_ENDED, term } from "../logic/filter";
import { latency, plural } from "../logic/numbers";
import { duration } from "../logic/time";
import { Count } from "../parts/Count";
import { type Column, DataTable } from "../parts/DataTable";
import { Figure } from "../parts/Figure";

/** Number of names that are shown initially. */
const FIRST = 10;

interface Props {
  names: NameSummary[];
  /** Time from which on the server knows the ends, as text, if that is not the whole period. */
  since: string | undefined;
  hidden: string[];
}

export function Names({ names, since, hidden }: Props) {
  const [all, setAll] = useState(false);
  return (
    <section>
      <div className="section-head">
        <h2>Orchestrations by name</h2>
        <span className="soft">
          With sub-orchestrations. Each end {since ? `since ${since}` : "in this period"} counts, also before a rewind,
          unless its node is down{since && "; earlier ones count in part"}
        </span>
      </div>
      <DataTable
        label="Orchestrations by name"
        columns={COLUMNS}
        rows={all ? names : names.slice(0, FIRST)}
        rowKey={(row) => JSON.stringify([row.hub, row.name])}
        hidden={hidden}
      />
      {!all && names.length > FIRST && (
        <button type="button" className="quiet small" onClick={() => setAll(true)}>
          {plural(names.length - FIRST, "more name")}
        </button>
      )}
    </section>
  );
}

/** Ends are no links, because a rewind, a purge or a restart of the node makes them differ from the stored instances. */
const ends = (id: "completed" | "failed" | "terminated", title: string): Column<NameSummary> => ({
  id,
  title,
  number: true,
  value: (row) => row[id],
  cell: (row) => <Figure value={row[id]} />,
});

const lasted = (id: "durationP50Ms" | "durationP99Ms", title: string): Column<NameSummary> => ({
  id,
  title,
  number: true,
  value: (row) => row[id],
  cell: ({ [id]: ms }) => (ms !== undefined && ms >= 60_000 ? duration(ms) : latency(ms)),
});

const COLUMNS: Column<NameSummary>[] = [
  {
    id: "name",
    title: "Name",
    wide: true,
    value: (row) => row.name,
    cell: ({ name }) => (name === undefined ? <span className="soft">all other names</span> : <strong>{name}</strong>),
  },
  { id: "hub", title: "Task hub", value: (row) => row.hub, cell: (row) => row.hub },
  {
    id: "running",
    title: "Not ended",
    number: true,
    value: (row) => row.running,
    cell: ({ hub, name, running }) =>
      name === undefined ? (
        <Figure value={running} />
      ) : (
        <Count hub={hub} q={`${term("name", name)} ${NOT_ENDED}`} value={running} />
      ),
  },
  ends("completed", "Completed"),
  ends("failed", "Failed"),
  ends("terminated", "Terminated"),
  lasted("durationP50Ms", "Duration p50"),
  lasted("durationP99Ms", "Duration p99"),
];
