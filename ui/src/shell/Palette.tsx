/** The Ctrl-K dialog, which searches pages, saved views, task hubs, and instances by the prefix of their id. */
import { useQuery } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { useDeferredValue, useState } from "react";
import { Autocomplete, Dialog, Input, Menu, MenuItem, Modal, ModalOverlay, SearchField } from "react-aria-components";
import { hubs, orchestrations } from "../api/queries";
import { beginning } from "../logic/filter";
import { usePreference } from "../logic/preferences";
import { StatusSign } from "../parts/Status";
import { useRight } from "../parts/useObstacle";

const PAGES = [
  ["Overview", "/"],
  ["Orchestrations", "/hubs/$hub/orchestrations"],
  ["Entities", "/hubs/$hub/entities"],
  ["Schedules", "/hubs/$hub/schedules"],
  ["Task queues", "/hubs/$hub/queues"],
  ["Workers and backlog", "/hubs/$hub/workers"],
  ["Bulk actions", "/hubs/$hub/batches"],
  ["Task hubs", "/hubs"],
  ["Cluster", "/cluster"],
  ["Keys", "/keys"],
  ["Connect a program", "/connect"],
] as const;

export function Palette({ hub, onClose }: { hub: string; onClose: () => void }) {
  const [typed, setTyped] = useState("");
  const id = useDeferredValue(typed.trim());
  const navigate = useNavigate();
  const hubNames = useQuery(hubs).data?.items.map(({ name }) => name) ?? [];
  const q = beginning("id", id);
  const found = useQuery({ ...orchestrations(hub, { q, root: false, sort: "-created" }, 8), enabled: id.length > 1 });
  const wanted = typed.trim().toLowerCase();
  const ownsKeys = useRight({ right: "own" });
  const pages = PAGES.filter(([title, to]) => title.toLowerCase().includes(wanted) && (ownsKeys || to !== "/keys"));
  const instances = id.length > 1 ? (found.data?.items ?? []) : [];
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
            <SearchField aria-label="Page, task hub or instance id" autoFocus className="palette">
              <Input placeholder="Page, task hub or instance id" />
            </SearchField>
            <Menu
              className="menu"
              aria-label="Places"
              renderEmptyState={() => <p className="menu-item faint">No matches.</p>}
            >
              {instances.map((row) => (
                <MenuItem
                  key={row.instanceId}
                  id={`instance ${row.instanceId}`}
                  textValue={row.instanceId}
                  className="menu-item"
                  onAction={go(
                    () => void navigate({ to: "/hubs/$hub/orchestrations/$id", params: { hub, id: row.instanceId } }),
                  )}
                >
                  <span className="line">
                    <StatusSign status={row.status} />
                    <span className="mono clip grow">{row.instanceId}</span>
                    <span className="faint clip">{row.name}</span>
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
