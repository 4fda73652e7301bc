/** Shown in place of an empty list, with the next steps. */
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { useState } from "react";
import { connect, hubs, workers } from "../api/queries";
import { Examples } from "../connect/Examples";
import type { ListSearch } from "../logic/address";
import { ANY_ATTENTION, fieldOf, includesChildren, term, unquoted, words } from "../logic/filter";
import { plural } from "../logic/numbers";
import { Button } from "../parts/Button";

interface Props {
  hub: string;
  /** The filter, and whether anything restricts the list. */
  q: string;
  filtered: boolean;
  withChildren: boolean;
  /** Whether the user has chosen an order that leaves out orchestrations that still run. */
  onlyEnded: boolean;
  show: (change: Partial<ListSearch>) => void;
}

export function NothingHere({ hub, q, filtered, withChildren, onlyEnded, show }: Props) {
  if (!filtered) return <FirstSteps hub={hub} />;
  const id = words(q).find((word) => fieldOf(word) === undefined && !word.startsWith("-"));
  return (
    <div className="empty stack">
      <h2>{q === ANY_ATTENTION ? "No orchestration needs attention" : "No orchestration matches"}</h2>
      <div className="line">
        <Button onClick={() => show({ q: "" })}>Clear the filter</Button>
        {id !== undefined && (
          <Button onClick={() => show({ q: inErrors(q, id) })}>Search for “{unquoted(id)}” in errors</Button>
        )}
        {onlyEnded && <Button onClick={() => show({ sort: "-created" })}>Include running orchestrations</Button>}
        {!withChildren && !includesChildren(q) && (
          <Button onClick={() => show({ children: true })}>Search sub-orchestrations too</Button>
        )}
      </div>
    </div>
  );
}

/** Replaces the beginning of an id by a search for the same text in errors. */
function inErrors(q: string, id: string): string {
  return words(q)
    .map((word) => (word === id ? term("error", unquoted(id)) : word))
    .join(" ");
}

export function FirstSteps({ hub }: { hub: string }) {
  const program = useQuery(connect(hub)).data;
  const connected = useQuery(workers(hub)).data?.items.length ?? 0;
  const other = useQuery(hubs).data?.items.find(({ name, counts }) => name !== hub && counts?.total);
  const [language, choose] = useState<string>();
  return (
    <div className="empty stack connect">
      <div>
        <h2>Nothing has run in {hub} yet</h2>
        <p className="soft">
          {connected > 0
            ? `${plural(connected, "worker")} connected. Start an orchestration here or from your application.`
            : "Use this connection string in an application with a Durable Task SDK. Its orchestrations appear here immediately."}
        </p>
        {other && (
          <p className="soft">
            There are orchestrations in the task hub{" "}
            <Link to="/hubs/$hub/orchestrations" params={{ hub: other.name }}>
              {other.name}
            </Link>
            .
          </p>
        )}
      </div>
      {program && <Examples program={program} language={language} choose={choose} />}
    </div>
  );
}
