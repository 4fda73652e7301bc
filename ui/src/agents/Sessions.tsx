/** The list of sessions, the most recent of those that are loaded first. */
import { useQueries } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { useDeferredValue, useState } from "react";
import { get, path } from "../api/client";
import type { AgentSession, Page } from "../api/types";
import { bytes, compact, plural } from "../logic/numbers";
import { Button } from "../parts/Button";
import { Search } from "../parts/Search";
import { Sign } from "../parts/Status";
import { Time } from "../parts/Time";
import { withoutMarkup } from "./Markdown";

/** Maximum number of agents in whose sessions a key is searched, because each needs a request. */
const AGENTS_MAX = 10;

export const byActivity = (sessions: AgentSession[]) =>
  sessions.toSorted((a, b) => Date.parse(b.modifiedAt) - Date.parse(a.modifiedAt));
export const percentOf = ({ size }: AgentSession) => Math.floor((100 * size.bytes) / size.limit);

interface Props {
  hub: string;
  loaded: AgentSession[];
  current: string;
  /** Absent if all sessions are loaded. */
  loadMore: (() => unknown) | undefined;
}

export function Sessions({ hub, loaded, current, loadMore }: Props) {
  const [typed, setTyped] = useState("");
  const key = useDeferredValue(typed.trim());
  const names = [...new Set(loaded.map(({ id }) => id.split("@")[1]!))];
  const found = useQueries({
    queries: (key && loadMore ? names.slice(0, AGENTS_MAX) : []).map((name) => ({
      queryKey: [hub, "agent-search", name, key],
      queryFn: ({ signal }) => get<Page<AgentSession>>(path("hubs", hub, "agents"), { name, key }, signal),
    })),
  });
  const all = new Map(
    [...loaded, ...found.flatMap(({ data }) => data?.items ?? [])].map((session) => [session.id, session]),
  );
  const shown = [...all.values()].filter((session) => session.key.toLowerCase().includes(key.toLowerCase()));
  return (
    <nav className="sessions" aria-label="Sessions">
      <header>
        <Search isMain label="Find a session by key" value={typed} onChange={setTyped} />
        {shown.length === 0 && <p className="soft small">No matches.</p>}
      </header>
      <ul>
        {shown.map((session) => (
          <li key={session.id}>
            <Link
              to="/hubs/$hub/agents/$id"
              params={{ hub, id: session.id }}
              className="session"
              data-row
              aria-current={session.id === current || undefined}
            >
              <span className="row">
                <b className="grow clip">{names.length > 1 ? `${session.agent}: ${session.key}` : session.key}</b>
                {session.backlog > 0 && <Sign tone="running" label="Messages are waiting" />}
                <span className="faint small number">
                  <Time at={session.modifiedAt} />
                </span>
              </span>
              {session.size.nearLimit ? (
                <b className="row small toned" data-tone="warn">
                  <Sign tone="warn" />
                  Close to the size limit
                </b>
              ) : (
                <span className="soft small clip">{withoutMarkup(session.lastText ?? "")}</span>
              )}
              {session.external ? (
                <span className="faint small">Stored externally</span>
              ) : (
                <span className="row faint small">
                  <span className="grow clip">
                    {plural(session.messages, "message")} · {compact(session.tokens.input + session.tokens.output)}{" "}
                    tokens
                  </span>
                  {session.size.nearLimit ? `${percentOf(session)}% full` : bytes(session.size.bytes)}
                </span>
              )}
            </Link>
          </li>
        ))}
      </ul>
      {loadMore && (
        <header>
          <p className="faint small">These are the first sessions by ID.</p>
          <Button onClick={() => void loadMore()}>Load more</Button>
        </header>
      )}
    </nav>
  );
}
