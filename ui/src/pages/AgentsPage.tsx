/** The sessions of AI agents, and the transcript of one. */
import { useInfiniteQuery, useQuery } from "@tanstack/react-query";
import { Link, useNavigate, useParams } from "@tanstack/react-router";
import { Download, Trash2 } from "lucide-react";
import { useState } from "react";
import { About } from "../agents/About";
import { byActivity, Sessions } from "../agents/Sessions";
import { Talk } from "../agents/Talk";
import { path } from "../api/client";
import { agentSessions, entity, transcript } from "../api/queries";
import { DeleteDialog } from "../entities/DeleteDialog";
import { ChangeButton } from "../parts/Button";
import { Crumbs } from "../parts/Crumbs";
import { ErrorNote, Loading } from "../parts/ErrorNote";

export function AgentsPage() {
  const { hub, id } = useParams({ strict: false }) as { hub: string; id?: string };
  const navigate = useNavigate();
  const sessions = useInfiniteQuery(agentSessions(hub));
  const items = byActivity(sessions.data?.pages.flatMap((page) => page.items) ?? []);
  const shown = id ?? items[0]?.id;
  const stored = useQuery({ ...entity(hub, shown ?? ""), enabled: shown !== undefined });
  const read = useQuery(transcript(hub, shown ?? "", stored.data?.modifiedAt));
  const talk = read.data?.session.id === shown && !stored.error ? read.data : undefined;
  const [deleting, setDeleting] = useState(false);
  const error = sessions.error ?? stored.error ?? read.error;
  return (
    <div className="fill">
      <header className="top">
        {id === undefined ? (
          <h1 className="grow">Agents</h1>
        ) : (
          <Crumbs here={talk?.session.key ?? id} isHeading copy={{ text: id, what: "session ID" }}>
            <Link to="/hubs/$hub/agents" params={{ hub }} activeOptions={{ exact: true }}>
              Agents
            </Link>
            {talk && <span className="clip">{talk.session.agent}</span>}
          </Crumbs>
        )}
        {id !== undefined && talk && (
          <>
            <a className="button" href={`/api/v1${path("hubs", hub, "entities", id, "state")}`} download>
              <Download />
              Download
            </a>
            <ChangeButton needs={{ right: "manage", hub }} onClick={() => setDeleting(true)}>
              <Trash2 />
              Delete session…
            </ChangeButton>
          </>
        )}
      </header>
      {shown === undefined ? (
        <div className="sheet">
          {error ? (
            <ErrorNote error={error} />
          ) : sessions.isPending ? (
            <Loading />
          ) : (
            <p className="soft">No sessions yet. Durable agent sessions from Microsoft Agent Framework appear here.</p>
          )}
        </div>
      ) : (
        <div className={id === undefined ? "split" : "split has-session"}>
          <Sessions
            hub={hub}
            loaded={items}
            current={shown}
            loadMore={sessions.hasNextPage ? sessions.fetchNextPage : undefined}
          />
          {talk && stored.data ? (
            <>
              <Talk key={shown} hub={hub} transcript={talk} entity={stored.data} />
              <About hub={hub} transcript={talk} entity={stored.data} />
            </>
          ) : (
            <div className="talk sheet">{error ? <ErrorNote error={error} /> : <Loading />}</div>
          )}
        </div>
      )}
      {deleting && id !== undefined && (
        <DeleteDialog
          hub={hub}
          id={id}
          title="Delete the session"
          onDeleted={async () => {
            await sessions.refetch();
            await navigate({ to: "/hubs/$hub/agents", params: { hub }, replace: true });
          }}
          onClose={() => setDeleting(false)}
        />
      )}
    </div>
  );
}
