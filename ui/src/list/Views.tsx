/** The menu of saved views, beside the filter. */
import { useState } from "react";
import { Button as AriaButton, Menu, MenuItem, MenuTrigger, Popover } from "react-aria-components";
import type { ListSearch } from "../logic/address";
import { prefer, usePreference } from "../logic/preferences";
import { currentView, filterOf, withView } from "../logic/views";
import { FormDialog } from "../parts/Dialog";
import { TextField } from "../parts/Field";
import type { Show } from "./Filter";

const NOTHING: ListSearch = { q: "", children: undefined, sort: undefined, group: undefined } as never;

export function Views({ search, show }: { search: ListSearch; show: Show }) {
  const views = usePreference("views");
  const [isNaming, setNaming] = useState(false);
  const current = currentView(views, search);
  const isFiltered = Object.keys(filterOf(search)).length > 0;
  const act = (key: string) => {
    if (key === "save") return setNaming(true);
    if (key === "delete")
      return prefer(
        "views",
        views.filter((view) => view !== current),
      );
    show({ ...NOTHING, ...views.find((view) => `view ${view.name}` === key)?.search });
  };
  return (
    <>
      <MenuTrigger>
        <AriaButton className="button">
          <span className="clip">{current ? `View: ${current.name}` : "Views"}</span>
        </AriaButton>
        <Popover className="popover" placement="bottom start">
          <Menu
            className="menu"
            aria-label="Saved views"
            disabledKeys={isFiltered ? [] : ["save"]}
            onAction={(key) => act(String(key))}
          >
            {views.map((view) => (
              <MenuItem key={`view ${view.name}`} id={`view ${view.name}`} className="menu-item" textValue={view.name}>
                {view.name}
                <small className="mono wrap">{view.search.q}</small>
              </MenuItem>
            ))}
            {current ? (
              <MenuItem key="delete" id="delete" className="menu-item">
                Delete the view {current.name}
              </MenuItem>
            ) : (
              <MenuItem key="save" id="save" className="menu-item" textValue="Save">
                Save this filter…
                {!isFiltered && <small>Enter a filter first.</small>}
              </MenuItem>
            )}
          </Menu>
        </Popover>
      </MenuTrigger>
      {isNaming && <NameDialog search={search} onClose={() => setNaming(false)} />}
    </>
  );
}

function NameDialog({ search, onClose }: { search: ListSearch; onClose: () => void }) {
  const views = usePreference("views");
  const [typed, setTyped] = useState("");
  const name = typed.trim();
  return (
    <FormDialog
      title="Save this filter"
      verb="Save"
      busy={false}
      error={null}
      reason={name === "" ? "Enter a name." : undefined}
      onSubmit={() => {
        prefer("views", withView(views, name, search));
        onClose();
      }}
      onClose={onClose}
    >
      <TextField
        label="Name"
        value={typed}
        onChange={setTyped}
        hint={
          views.some((view) => view.name === name)
            ? "This replaces the view with the same name."
            : "The view is saved in this browser. To share a filter, copy the page URL."
        }
        autoFocus
      />
    </FormDialog>
  );
}
