/** Figures by orchestration name. */
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { type CSSProperties, useMemo, useState } from "react";
import { every, LATER, workers } from "../api/queries";
import type { NameSummary, VersionRow, VersionTotal, Worker } from "../api/types";
import { NOT_ENDED, term } from "../logic/filter";
import { latency, plural } from "../logic/numbers";
import { duration } from "../logic/time";
import { Count } from "../parts/Count";
import { type Column, DataTable } from "../parts/DataTable";
import { Figure } from "../parts/Figure";
import { Clock, Lasted } from "../parts/Time";
import { useVersions } from "../versions/useVersions";
import { Open, State, Version } from "../versions/Version";

/** Number of names that are shown initially. */
const FIRST = 7;
/** Number of versions that are shown for a name. */
const VERSIONS_MAX = 3;

interface Props {
  hub: string;
  names: NameSummary[];
  /** Time from which on the server knows the ends, if that is not the whole period. */
  since: string | undefined;
}

export function Names({ hub, names, since }: Props) {
  const [all, setAll] = useState(false);
  const connected = useQuery({ ...workers(hub), refetchInterval: every(LATER) }).data?.items;
  const { rows: versions, totals } = useVersions(hub, LATER);
  const columns = useMemo(
    () => [...OF_OPEN, oldest(versions), ...OF_ENDED, acceptedBy(connected, versions, totals)],
    [connected, versions, totals],
  );
  return (
    <section className="card">
      <header>
        <h2>By name and version</h2>
        <span className="faint small grow">
          Open now, and ended{" "}
          {since === undefined ? (
            "in this period"
          ) : (
            <>
              since <Clock at={since} />
            </>
          )}
          , with sub-orchestrations
        </span>
        {names.length > FIRST && (
          <button type="button" className="json-more small" aria-expanded={all} onClick={() => setAll(!all)}>
            {all ? "Show fewer" : `All ${plural(names.length, "name")}`}
          </button>
        )}
      </header>
      <DataTable
        label="Orchestrations by name"
        narrow={[["name"], "running", "failed", "workers"]}
        columns={columns}
        rows={all ? names : names.slice(0, FIRST)}
        rowKey={(row) => JSON.stringify(row.name ?? null)}
      />
    </section>
  );
}

const oldest = (versions: VersionRow[]): Column<NameSummary> => ({
  id: "oldest",
  title: "Oldest open",
  number: true,
  className: "secondary",
  cell: ({ name }) => {
    const [first] = versions.flatMap((it) => (it.name === name && it.oldestCreatedAt) || []).sort();
    return first && <Lasted from={first} />;
  },
});

/** One line for each version of a name. The server counts ends by name only, so versions have no rows of their own. */
function ByVersion({ hub, rows, totals }: { hub: string; rows: VersionRow[]; totals: VersionTotal[] }) {
  return (
    <div className="by-version">
      {rows.slice(0, VERSIONS_MAX).map((row) => (
        <div key={row.version ?? ""}>
          <Version of={row} />
          <RowState row={row} total={totals.find((it) => it.version === row.version)} />
          {row.open > 0 && (
            <span className="soft">
              for <Open hub={hub} row={row} />
            </span>
          )}
        </div>
      ))}
      {rows.length > VERSIONS_MAX && (
        <Link to="/hubs/$hub/versions" params={{ hub }}>
          All {plural(rows.length, "version")}
        </Link>
      )}
    </div>
  );
}

/** Shows "Drained" only if the whole version has drained, because its other work may still need these workers. */
function RowState({ row, total }: { row: VersionRow; total: VersionTotal | undefined }) {
  if (row.state === "no-worker") return <State state={row.state} />;
  if (total?.state === "drained" || total?.state === "unknown") return <State state={total.state} />;
  return <span className="soft">{plural(row.workers, "worker")}</span>;
}

/** Counts the workers that accept a name, for each of its versions if it has any. */
const acceptedBy = (
  connected: Worker[] | undefined,
  versions: VersionRow[],
  totals: VersionTotal[],
): Column<NameSummary> => ({
  id: "workers",
  title: "Accepted by",
  cell: ({ hub, name, running }) => {
    const own = versions.filter((it) => it.name === name);
    if (own.some((it) => it.version !== undefined)) return <ByVersion hub={hub} rows={own} totals={totals} />;
    if (!connected || name === undefined) return null;
    const accepts = ({ filters, slots }: Worker) =>
      slots.orchestration.total > 0 &&
      (filters?.orchestrations.some((it) => it.name.toLowerCase() === name.toLowerCase()) ?? true);
    const many = connected.filter(accepts).length;
    if (many > 0 || running === 0) return <span className="soft">{many > 0 ? plural(many, "worker") : "none"}</span>;
    return <State state="no-worker" />;
  },
});

function Share({ row: { completed, failed, terminated } }: { row: NameSummary }) {
  const all = completed + failed + terminated;
  if (all === 0) return <span className="faint">None ended</span>;
  return (
    <span className="row">
      <span className="share" aria-hidden="true">
        {all > failed && <i data-tone="completed" style={{ "--n": all - failed } as CSSProperties} />}
        {failed > 0 && <i data-tone="failed" style={{ "--n": failed } as CSSProperties} />}
      </span>
      <span className={failed > 0 ? "number" : "number faint"}>
        {failed > 0 && 100 * failed < all ? "< 1" : Math.round((100 * failed) / all)}%
      </span>
    </span>
  );
}

/** Ends are no links, because a rewind, a purge or a restart of the node makes them differ from the stored instances. */
const ends = (id: "completed" | "failed" | "terminated", title: string): Column<NameSummary> => ({
  id,
  title,
  number: true,
  value: (row) => row[id],
  cell: (row) =>
    id === "failed" && row.failed > 0 ? (
      <b className="failed">
        <Figure value={row.failed} />
      </b>
    ) : (
      <Figure value={row[id]} />
    ),
});

const lasted = (id: "durationP50Ms" | "durationP99Ms", title: string): Column<NameSummary> => ({
  id,
  title,
  number: true,
  value: (row) => row[id],
  cell: ({ [id]: ms }) => (ms !== undefined && ms >= 60_000 ? duration(ms) : latency(ms)),
});

const OF_OPEN: Column<NameSummary>[] = [
  {
    id: "name",
    title: "Orchestration",
    value: (row) => row.name,
    cell: ({ name }) => (name === undefined ? <span className="soft">all other names</span> : <strong>{name}</strong>),
  },
  {
    id: "running",
    title: "Open",
    number: true,
    value: (row) => row.running,
    cell: ({ hub, name, running }) =>
      name === undefined ? (
        <Figure value={running} />
      ) : (
        <Count hub={hub} q={`${term("name", name)} ${NOT_ENDED}`} value={running} />
      ),
  },
];

const OF_ENDED: Column<NameSummary>[] = [
  ends("completed", "Completed"),
  ends("failed", "Failed"),
  { ...ends("terminated", "Terminated"), className: "secondary" },
  { id: "share", title: "Failure rate", className: "secondary", cell: (row) => <Share row={row} /> },
  lasted("durationP50Ms", "Duration p50"),
  lasted("durationP99Ms", "p99"),
];
