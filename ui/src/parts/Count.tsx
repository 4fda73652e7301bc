import { Link } from "@tanstack/react-router";
import type { ReactNode } from "react";
import type { ListSearch } from "../logic/address";
import { compact } from "../logic/numbers";
import { useRight } from "./useObstacle";

interface Props {
  hub: string;
  /** Selects exactly the instances that were counted. */
  search: ListSearch;
  className?: string | undefined;
  /** Whether the keyboard shortcuts for rows stop at this link. */
  isRow?: boolean;
  children: ReactNode;
}

/** A link to a list of orchestrations, or only its text if the caller may not list them. */
export function ListLink({ hub, search, className, isRow, children }: Props) {
  if (!useRight({ right: "read", hub, or: "observe" })) return <span className={className}>{children}</span>;
  return (
    <Link
      to="/hubs/$hub/orchestrations"
      params={{ hub }}
      search={search}
      className={className}
      data-row={isRow || undefined}
    >
      {children}
    </Link>
  );
}

/** A number of instances from the server's counters, which include sub-orchestrations, with a link to them. */
export function Count({ hub, q, value }: { hub: string; q?: string | undefined; value: number | undefined }) {
  if (value === undefined) return <span className="faint">–</span>;
  const tone = value === 0 ? "soft" : q === "status:failed" ? "failed" : undefined;
  return (
    <ListLink hub={hub} search={{ ...(q && { q }), children: true }} className={tone}>
      {compact(value)}
    </ListLink>
  );
}
