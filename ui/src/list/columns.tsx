/** The columns of the list, and the menu that shows and hides them. */
import { Link } from "@tanstack/react-router";
import { Button as AriaButton, Menu, MenuItem, MenuTrigger, Popover } from "react-aria-components";
import type { OrchestrationRow, Order } from "../api/types";
import { PROGRESS } from "../logic/cancellation";
import { readable } from "../logic/json";
import { prefer, usePreference } from "../logic/preferences";
import type { Column } from "../parts/DataTable";
import { displayName } from "../logic/steps";
import { RowStatus } from "../parts/Status";
import { Lasted, Time } from "../parts/Time";
import { Version } from "../versions/Version";

const OPTIONAL = [
  ["name", "Name"],
  ["latest", "Problem or custom status"],
  ["version", "Version"],
  ["tags", "Tags"],
  ["updated", "Updated"],
  ["ended", "Ended"],
  ["lasted", "Duration"],
] as const;

interface Context {
  hub: string;
  ids: string[];
  picked: ReadonlySet<string>;
  setPicked: (picked: ReadonlySet<string>) => void;
  order: Order;
  setOrder: (order: Order) => void;
}

export function listColumns({ hub, ids, picked, setPicked, order, setOrder }: Context): Column<OrchestrationRow>[] {
  const toggle = (some: string[], on: boolean) => {
    const next = new Set(picked);
    for (const id of some) on ? next.add(id) : next.delete(id);
    setPicked(next);
  };
  const all = ids.length > 0 && ids.every((id) => picked.has(id));
  return [
    {
      id: "pick",
      title: (
        <input
          type="checkbox"
          aria-label="Select all on this page"
          checked={all}
          onChange={(event) => toggle(ids, event.target.checked)}
        />
      ),
      cell: (row) => (
        <input
          type="checkbox"
          aria-label={`Select ${row.instanceId}`}
          checked={picked.has(row.instanceId)}
          onChange={(event) => toggle([row.instanceId], event.target.checked)}
        />
      ),
    },
    { id: "status", title: "Status", cell: (row) => <RowStatus row={row} /> },
    {
      id: "id",
      title: "Instance",
      cell: (row) => (
        <Link
          to="/hubs/$hub/orchestrations/$id"
          params={{ hub, id: row.instanceId }}
          className="row-link"
          data-row
          title={row.instanceId}
        >
          {row.instanceId}
        </Link>
      ),
    },
    { id: "name", title: "Name", cell: (row) => <Name row={row} /> },
    { id: "latest", title: "Problem or custom status", wide: true, cell: (row) => <Latest row={row} /> },
    { id: "version", title: "Version", cell: (row) => row.version && <Version of={row} /> },
    { id: "tags", title: "Tags", className: "tags", cell: (row) => <Tags tags={row.tags} /> },
    { ...sorted("created", "Created", order, setOrder), cell: (row) => <Time at={row.createdAt} /> },
    { ...sorted("ended", "Ended", order, setOrder), cell: (row) => row.completedAt && <Time at={row.completedAt} /> },
    { id: "updated", title: "Updated", cell: (row) => <Time at={row.updatedAt} /> },
    {
      id: "lasted",
      title: "Duration",
      number: true,
      cell: (row) =>
        row.status === "Pending" && row.scheduledStart ? (
          <>
            starts <Time at={row.scheduledStart} />
          </>
        ) : (
          <Lasted from={row.createdAt} to={row.completedAt} />
        ),
    },
  ];
}

/** Head of a column by which the server can sort. A second click reverses the order. */
function sorted(id: "created" | "ended", name: string, order: Order, setOrder: (order: Order) => void) {
  const isSorted = order.endsWith(id);
  const isOldestFirst = order === id;
  return {
    id,
    order: isSorted ? (isOldestFirst ? "ascending" : "descending") : undefined,
    title: (
      <button type="button" className="sort" onClick={() => setOrder(isSorted && !isOldestFirst ? id : `-${id}`)}>
        {name} {isSorted && <span aria-hidden="true">{isOldestFirst ? "↑" : "↓"}</span>}
      </button>
    ),
  } as const;
}

/** Returns why an instance needs attention and the error that it is retrying, if either applies. */
export function troubleOf({ attention, lastError }: OrchestrationRow): string | undefined {
  if (!lastError) return attention?.text;
  if (!attention) return `retrying ${lastError.step}: ${lastError.cause}`;
  return attention.name === lastError.step ? `${attention.text}: ${lastError.cause}` : attention.text;
}

/** The trouble of an open instance or the cause of a failure, else the progress of a cancellation or the custom status. */
export function Latest({ row }: { row: OrchestrationRow }) {
  const { failure, cause = failure, customStatus = "" } = row;
  const trouble = troubleOf(row);
  if (trouble)
    return (
      <span className="stuck" title={trouble}>
        {trouble}
      </span>
    );
  if (cause)
    return (
      <span className="failed" title={failure && failure !== cause ? `${cause}\n${failure}` : cause}>
        {cause}
      </span>
    );
  const progress = row.cancellation && PROGRESS[row.cancellation.state];
  if (progress) return <span className="soft">{progress}</span>;
  return customStatus && <span className="soft">{readable(customStatus)}</span>;
}

export function Tags({ tags }: { tags: Record<string, string> | undefined }) {
  return Object.entries(tags ?? {}).map(([key, value]) => (
    <span key={key} className="tag" title={`${key}=${value}`}>
      {key}={value}
    </span>
  ));
}

export function ColumnChoice() {
  const hidden = usePreference("hidden");
  const shown = OPTIONAL.map(([id]) => id as string).filter((id) => !hidden.includes(id));
  return (
    <MenuTrigger>
      <AriaButton className="button plain roomy">Columns</AriaButton>
      <Popover className="popover" placement="bottom end">
        <Menu
          className="menu"
          aria-label="Columns"
          selectionMode="multiple"
          selectedKeys={shown}
          onSelectionChange={(keys) =>
            prefer(
              "hidden",
              OPTIONAL.map(([id]) => id as string).filter((id) => keys !== "all" && !keys.has(id)),
            )
          }
        >
          {OPTIONAL.map(([id, title]) => (
            <MenuItem key={id} id={id} className="menu-item" textValue={title}>
              {({ isSelected }) => (
                <span className="line">
                  <span className="tick" aria-hidden="true">
                    {isSelected ? "✓" : ""}
                  </span>
                  {title}
                </span>
              )}
            </MenuItem>
          ))}
        </Menu>
      </Popover>
    </MenuTrigger>
  );
}

/** The display name of an instance, with its registered name beside it. */
function Name({ row }: { row: OrchestrationRow }) {
  const shown = displayName(row);
  return (
    <span title={row.name}>
      {shown ?? row.name} {shown !== undefined && <span className="faint">{row.name}</span>}
    </span>
  );
}
