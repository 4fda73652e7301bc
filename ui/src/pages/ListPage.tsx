/** The list of orchestrations in a task hub. Its state is in the URL, except for the selected rows. */
import { useQuery, useQueryClient } from "@tanstack/react-query";
import { getRouteApi } from "@tanstack/react-router";
import { useCallback, useEffect, useMemo, useState } from "react";
import { ApiError } from "../api/client";
import { useLive } from "../api/live";
import { attention, breakdown, every, LATER, LIST_AGE, orchestrations, SOON } from "../api/queries";
import type { Orchestrations } from "../api/types";
import { AttentionGroups, attentionText } from "../list/Attention";
import { BulkBar } from "../list/BulkBar";
import { Causes } from "../list/Causes";
import { ColumnChoice, listColumns } from "../list/columns";
import { Filter, type Show } from "../list/Filter";
import { NothingHere } from "../list/NothingHere";
import { Pager } from "../list/Pager";
import { StartDialog } from "../list/StartDialog";
import { StatusFilter } from "../list/StatusFilter";
import { Terms } from "../list/Terms";
import type { ListSearch } from "../logic/address";
import { causeTerm } from "../logic/causes";
import { ANY_ATTENTION, hasAttention, includesChildren, shownBy, withField, withTerms } from "../logic/filter";
import { compact } from "../logic/numbers";
import { prefer, usePreference } from "../logic/preferences";
import { ChangeButton, Hint } from "../parts/Button";
import { DataTable } from "../parts/DataTable";
import { Loaded, trouble } from "../parts/ErrorNote";
import { useZone } from "../parts/useZone";
import { useOnlyDiagnoses } from "../verdict/Diagnosis";

const route = getRouteApi("/hubs/$hub/orchestrations");

export function ListPage() {
  const { hub } = route.useParams();
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const { q = "", children, sort, cursor, group } = search;
  const zone = useZone(q);
  const isAttention = hasAttention(q);
  const root = !children && !includesChildren(q);
  const isLive = usePreference("live") && cursor === undefined;
  const polls = useOnlyDiagnoses(hub);
  const stuck = useQuery(attention(hub)).data;
  const query = useQuery({
    ...orchestrations(hub, { q, root, zone, sort, ...(cursor && { cursor }) }),
    enabled: group === undefined,
    // An instance begins to need attention without a live event.
    refetchInterval: isLive && every(isAttention || polls ? SOON : LATER),
  });
  const numbers = useQuery(breakdown(hub, { q: withField(q, "status"), root, zone }));
  // If the instances of all statuses are too many to count, the failed ones are counted alone.
  const countsFailed = group === "cause" && numbers.data?.complete === false;
  const failed = useQuery({
    ...breakdown(hub, { q: withField(q, "status", "status:failed"), root, zone }),
    enabled: countsFailed,
  });
  const problem = trouble(numbers);
  const isOld = problem instanceof ApiError && problem.passing;
  const live = useFollowing(hub, cursor === undefined);

  /** Changes the URL parameters. Resets page and dialog unless `change` sets them. */
  const show = useCallback(
    (change: Partial<ListSearch>) =>
      void navigate({
        search: (old) => ({ ...old, cursor: undefined, page: undefined, start: undefined, ...change }) as ListSearch,
      }),
    [navigate],
  );

  return (
    <>
      <header>
        <h1>Orchestrations</h1>
        <button
          type="button"
          className={`needs ${stuck?.total ? "some" : ""}`}
          title="In the whole task hub, with sub-orchestrations"
          aria-pressed={isAttention}
          onClick={() =>
            void navigate({ search: isAttention ? { q: withField(q, "attention") } : { q: ANY_ATTENTION } })
          }
        >
          Needs attention <b>{stuck ? `${compact(stuck.total)}${stuck.complete ? "" : "+"}` : "–"}</b>
        </button>
        <span className="grow" />
        {live}
        <ColumnChoice />
        <ChangeButton needs={{ right: "start", hub }} tone="primary" onClick={() => show({ ...search, start: "new" })}>
          Start…
        </ChangeButton>
      </header>
      {isAttention && stuck && stuck.total > 0 && (
        <section className="reasons">
          <div className="section-head">
            <h2>{attentionText(stuck)}</h2>
            <span className="soft">In the whole task hub, with sub-orchestrations</span>
          </div>
          <AttentionGroups attention={stuck} hub={hub} q={q} />
        </section>
      )}
      <Filter hub={hub} search={search} show={show} />
      <StatusFilter search={search} numbers={numbers.data} isOld={isOld} show={show} />
      {group === "cause" ? (
        <Loaded query={countsFailed ? failed : numbers}>
          {(data) => (
            <>
              <Terms terms={(numbers.data ?? data).terms} show={show} />
              <Causes
                hub={hub}
                numbers={data}
                narrow={(cause) =>
                  show({ q: withTerms(withField(q, "status"), cause.q), group: undefined } as ListSearch)
                }
                exclude={(cause) =>
                  show({
                    q: withTerms(withField(q, "status", "status:failed"), `-${causeTerm(cause)}`),
                    group: undefined,
                  } as ListSearch)
                }
              />
            </>
          )}
        </Loaded>
      ) : (
        <Loaded query={query}>
          {(page) => (
            <List
              key={`${hub} ${q}`}
              hub={hub}
              page={page}
              isPrevious={query.isPlaceholderData}
              search={search}
              root={root}
              zone={zone}
              show={show}
            />
          )}
        </Loaded>
      )}
      {search.start && (
        <StartDialog
          hub={hub}
          like={search.start === "new" ? undefined : search.start}
          onClose={() => show({ ...search, start: undefined } as ListSearch)}
        />
      )}
    </>
  );
}

interface ListProps {
  hub: string;
  page: Orchestrations;
  /** Whether `page` is still that of the previous filter. */
  isPrevious: boolean;
  search: ListSearch;
  /** Whether sub-orchestrations are left out. */
  root: boolean;
  zone: string | undefined;
  show: Show;
}

function List({ hub, page, isPrevious, search, root, zone, show }: ListProps) {
  const [picked, setPicked] = useState<ReadonlySet<string>>(new Set());
  const hidden = usePreference("hidden");
  const { q = "", sort, children } = search;
  const order = page.sort ?? sort ?? "-created";
  const ids = useMemo(() => page.items.map((row) => row.instanceId), [page]);
  const columns = useMemo(
    () => listColumns({ hub, ids, picked, setPicked, order, setOrder: (next) => show({ sort: next }) }),
    [hub, ids, picked, order, show],
  );
  if (page.items.length === 0 && !page.next && !search.cursor)
    return (
      <>
        <Terms terms={page.terms} show={show} />
        <NothingHere
          hub={hub}
          q={q}
          filtered={q !== "" || sort !== undefined}
          withChildren={children === true}
          onlyEnded={sort?.endsWith("ended") === true}
          show={show}
        />
      </>
    );
  return (
    <>
      <Terms terms={page.terms} show={show} />
      <DataTable
        label="Orchestrations"
        narrow={["pick", "status", ["id", "name", "latest"], order.endsWith("ended") ? "ended" : "created"]}
        columns={columns}
        rows={page.items}
        rowKey={(row) => row.instanceId}
        hidden={page.items.some(({ version }) => version) ? hidden : [...hidden, "version"]}
        rowClass={(row) => (picked.has(row.instanceId) ? "picked" : undefined)}
      />
      <Pager page={page} order={order} search={search} show={show} />
      <BulkBar
        hub={hub}
        q={shownBy(q, order)}
        asOf={isPrevious ? undefined : page.asOf}
        root={root}
        zone={zone}
        rows={page.items}
        picked={picked}
        clear={() => setPicked(new Set())}
      />
    </>
  );
}

/**
 * Refreshes the first page of the list after each live event, and returns the button that switches this off. The
 * refresh waits until the server's cache cannot return a list from before the change.
 */
function useFollowing(hub: string, firstPage: boolean) {
  const live = usePreference("live");
  const client = useQueryClient();
  const refresh = useCallback(
    () => void client.invalidateQueries({ queryKey: [hub, "orchestrations"] }),
    [client, hub],
  );
  // Callers who cannot subscribe to live events rely on polling.
  const polls = useOnlyDiagnoses(hub);
  const heard = useLive({ hub, enabled: live && firstPage && !polls }, () =>
    window.setTimeout(refresh, LIST_AGE * 1_050),
  );
  useEffect(() => {
    if (live) refresh();
  }, [live, refresh]);
  const on = live && firstPage && heard;
  return (
    <Hint
      text={
        firstPage
          ? "New orchestrations appear automatically. Press r to refresh manually."
          : "Only the first page is updated automatically."
      }
    >
      <button
        type="button"
        className={`live ${on ? "on" : ""}`}
        aria-pressed={live}
        onClick={() => prefer("live", !live)}
      >
        {live && firstPage && !heard ? "Connecting…" : "Live"}
      </button>
    </Hint>
  );
}
