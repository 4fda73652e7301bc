/** The Ctrl-K dialog, which searches pages, saved views, task hubs, instances and entities by the prefix of their id, and exact ids in all task hubs. */
import { useQueries, useQuery } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { useDeferredValue, useState } from "react";
import { Autocomplete, Dialog, Input, Menu, MenuItem, Modal, ModalOverlay, SearchField } from "react-aria-components";
import { entities as entityList, hubs, orchestrations, session } from "../api/queries";
import { beginning, term } from "../logic/filter";
import { usePreference } from "../logic/preferences";
import { has } from "../logic/rights";
import { StatusSign } from "../parts/Status";
import { usePages } from "./Navigation";

/** Maximum number of task hubs in which an exact id is looked up, because each needs a request. */
const HUBS_MAX = 10;

export function Palette({ hub, onClose }: { hub: string; onClose: () => void }) {
  const [typed, setTyped] = useState("");
  const id = useDeferredValue(typed.trim());
  const navigate = useNavigate();
  const hubNames = useQuery(hubs).data?.items.map(({ name }) => name) ?? [];
  const { instances, entities, isPending } = useMatches(hub, hubNames, id);
  const wanted = typed.trim().toLowerCase();
  const pages = usePages().filter(([title]) => title.toLowerCase().includes(wanted));
  const views = usePreference("views").filter(({ name }) => name.toLowerCase().includes(wanted));
  const otherHubs = hubNames.filter((name) => name !== hub && name.toLowerCase().includes(wanted)).slice(0, 8);

  const go = (action: () => void) => () => {
    onClose();
    action();
  };
  return (
    <ModalOverlay className="veil" isOpen isDismissable onOpenChange={(open) => !open && onClose()}>
      <Modal className="modal">
        <Dialog aria-label="Go to" className="palette-dialog">
          {/* The items are already filtered, here or by the server, so the component must not filter them again. */}
          <Autocomplete filter={() => true} inputValue={typed} onInputChange={setTyped}>
            <SearchField aria-label="Page, task hub or instance ID" autoFocus className="palette">
              <Input placeholder="Page, task hub or instance ID" />
            </SearchField>
            <Menu
              className="menu"
              aria-label="Places"
              renderEmptyState={() => <p className="menu-item faint">{isPending ? "Searching…" : "No matches."}</p>}
            >
              {entities.map((row) => (
                <MenuItem
                  key={`${row.hub} ${row.id}`}
                  id={`entity ${row.hub} ${row.id}`}
                  textValue={row.id}
                  className="menu-item"
                  onAction={go(
                    () => void navigate({ to: "/hubs/$hub/entities/$id", params: { hub: row.hub, id: row.id } }),
                  )}
                >
                  <span className="line">
                    <span className="mono clip grow">{row.id}</span>
                    <span className="faint clip">{row.hub === hub ? "entity" : `entity in ${row.hub}`}</span>
                  </span>
                </MenuItem>
              ))}
              {instances.map((row) => (
                <MenuItem
                  key={`${row.hub} ${row.instanceId}`}
                  id={`instance ${row.hub} ${row.instanceId}`}
                  textValue={row.instanceId}
                  className="menu-item"
                  onAction={go(
                    () =>
                      void navigate({
                        to: "/hubs/$hub/orchestrations/$id",
                        params: { hub: row.hub, id: row.instanceId },
                      }),
                  )}
                >
                  <span className="line">
                    <StatusSign status={row.status} />
                    <span className="mono clip grow">{row.instanceId}</span>
                    <span className="faint clip">{row.hub === hub ? row.name : `${row.name} in ${row.hub}`}</span>
                  </span>
                </MenuItem>
              ))}
              {views.map(({ name, search }) => (
                <MenuItem
                  key={name}
                  id={`view ${name}`}
                  textValue={name}
                  className="menu-item"
                  onAction={go(() => void navigate({ to: "/hubs/$hub/orchestrations", params: { hub }, search }))}
                >
                  View: {name}
                </MenuItem>
              ))}
              {pages.map(([title, to]) => (
                <MenuItem
                  key={to}
                  id={to}
                  textValue={title}
                  className="menu-item"
                  onAction={go(() => void navigate({ to, params: { hub } }))}
                >
                  {title}
                </MenuItem>
              ))}
              {otherHubs.map((name) => (
                <MenuItem
                  key={name}
                  id={`hub ${name}`}
                  textValue={name}
                  className="menu-item"
                  onAction={go(() => void navigate({ to: "/hubs/$hub/orchestrations", params: { hub: name } }))}
                >
                  Task hub {name}
                </MenuItem>
              ))}
            </Menu>
          </Autocomplete>
        </Dialog>
      </Modal>
    </ModalOverlay>
  );
}

/** Finds the exact id in the readable task hubs, and then its prefix in `hub`. Returns nothing before the first is known, because Enter opens the first match. */
function useMatches(hub: string, hubNames: string[], id: string) {
  const caller = useQuery(session).data;
  const readable = [hub, ...hubNames.filter((name) => name !== hub)].filter(
    (name) => caller && has(caller, { right: "read", hub: name }),
  );
  const searched = id.length > 1 ? readable.slice(0, HUBS_MAX) : [];
  const [, name, key] = /^@([^@]+)@?(.*)$/.exec(id) ?? [];
  const find = (within: string, q: string) => ({
    ...orchestrations(within, { q, root: false, sort: "-created" }, 8),
    placeholderData: undefined,
  });
  const withExactId = id.startsWith("@") ? [] : searched;
  const withPrefix = withExactId.filter((within) => within === hub);
  const instances = useQueries({
    queries: [
      ...withExactId.map((within) => find(within, term("id", id))),
      ...withPrefix.map((within) => find(within, beginning("id", id))),
    ],
  });
  const entities = useQueries({
    queries:
      name === undefined
        ? []
        : searched.map((within) => ({
            ...entityList(within, { name, ...(key && { key }) }),
            placeholderData: undefined,
          })),
  });
  const isPending = [...instances.slice(0, withExactId.length), ...entities].some((query) => query.isPending);
  const rows = instances.flatMap(
    ({ data }, place) => data?.items.map((row) => ({ ...row, hub: withExactId[place] ?? hub })) ?? [],
  );
  const found = entities.flatMap(
    ({ data }, place) => data?.items.map((row) => ({ ...row, hub: searched[place]! })) ?? [],
  );
  const exact = found.filter((row) => row.key === key);
  return {
    isPending,
    instances: isPending ? [] : [...new Map(rows.map((row) => [`${row.hub} ${row.instanceId}`, row])).values()],
    entities: isPending ? [] : [...exact, ...found.filter((row) => row.hub === hub && row.key !== key)].slice(0, 8),
  };
}
