/** Buttons for the next and the previous page. The previous one uses the cursors that this tab has already seen. */
import type { Orchestrations, Order } from "../api/types";
import type { ListSearch } from "../logic/address";
import { plural } from "../logic/numbers";
import { Button } from "../parts/Button";
import { Time } from "../parts/Time";

/** The previous cursor by cursor; `undefined` is the first page. After a reload, "previous" leads to the first page. */
const trail = new Map<string, string | undefined>();

interface Props {
  page: Orchestrations;
  order: Order;
  search: ListSearch;
  show: (change: Partial<ListSearch>) => void;
}

export function Pager({ page, order, search, show }: Props) {
  const number = search.page ?? 1;
  const goOn = (next: string) => {
    trail.set(next, search.cursor);
    show({ cursor: next, page: number + 1 });
  };
  const goBack = () => {
    const cursor = search.cursor && trail.get(search.cursor);
    show(cursor ? { cursor, page: number - 1 } : {});
  };
  const [back, forward] = order.startsWith("-") ? ["Newer", "Older"] : ["Older", "Newer"];
  return (
    <div className="pager small">
      <span className="soft">
        {number > 1 && `Page ${number}, `}
        {plural(page.items.length, "orchestration")}
        {order.endsWith("ended") && ", only those that have finished"}
        {page.next && page.searchedTo && (
          <>
            , searched {order.startsWith("-") ? "back" : "up"} to <Time at={page.searchedTo} />
          </>
        )}
      </span>
      <span className="grow" />
      {number > 2 && (
        <Button tone="plain" onClick={() => show({})}>
          First page
        </Button>
      )}
      <Button reason={number === 1 ? "This is the first page." : undefined} onClick={goBack}>
        {back}
      </Button>
      <Button reason={page.next ? undefined : "This is the last page."} onClick={() => goOn(page.next!)}>
        {page.items.length === 0 ? "Continue search" : forward}
      </Button>
    </div>
  );
}
