/** The actions for one orchestration. The server decides which ones are allowed, and gives a reason for the others. */
import { useNavigate, useSearch } from "@tanstack/react-router";
import { Ban, CircleStop, Ellipsis, type LucideIcon, Pause, Radio, RefreshCcw } from "lucide-react";
import { useState } from "react";
import { Button as AriaButton, Menu, MenuItem, MenuTrigger, Popover } from "react-aria-components";
import type { ActionName, Orchestration } from "../api/types";
import { CompareDialog } from "../compare/CompareDialog";
import { Button } from "../parts/Button";
import { sentence } from "../logic/phrase";
import { useObstacle } from "../parts/useObstacle";
import { ActionDialog } from "./ActionDialog";
import { CancelDialog } from "./CancelDialog";
import { RewindDialog } from "./RewindDialog";

const TITLES: Record<ActionName, string> = {
  raiseEvent: "Raise event",
  suspend: "Suspend",
  resume: "Resume",
  cancel: "Cancel",
  terminate: "Terminate",
  rewind: "Rewind",
  restart: "Restart",
  purge: "Purge",
  retry: "Retry now",
};

const ICONS: Partial<Record<ActionName, LucideIcon>> = {
  raiseEvent: Radio,
  suspend: Pause,
  cancel: Ban,
  terminate: CircleStop,
  restart: RefreshCcw,
};

/** Actions with a button of their own, by state of the orchestration. All others are in the menu "More", or in the verdict. */
const WHILE_LIVE: ActionName[] = ["raiseEvent", "suspend", "cancel", "terminate"];
const WHILE_SUSPENDED: ActionName[] = ["raiseEvent", "cancel", "terminate"];
const AFTER_END: ActionName[] = ["restart"];

export function Actions({ hub, instance }: { hub: string; instance: Orchestration }) {
  const linked = useSearch({ from: "/hubs/$hub/orchestrations/$id" }).action;
  const [clicked, setAsked] = useState<ActionName>();
  const [isComparing, setComparing] = useState(false);
  const navigate = useNavigate();
  const { actions } = instance;
  const readOnly = useObstacle();
  const startObstacle = useObstacle({ right: "start", hub });
  const reason = (action: ActionName) => {
    const permit =
      action === "rewind" && instance.status !== "Failed" ? (actions.reopen ?? actions.rewind) : actions[action];
    return readOnly ?? (permit?.allowed ? undefined : sentence(permit?.reason ?? "not allowed in the current state"));
  };
  const asked = clicked ?? (linked && !reason(linked) ? linked : undefined);
  const close = () => {
    setAsked(undefined);
    if (linked)
      void navigate({
        to: ".",
        search: (old) => ({ ...old, action: undefined, from: undefined, call: undefined }),
        replace: true,
      });
  };
  const open = instance.completedAt ? AFTER_END : actions.resume.allowed ? WHILE_SUSPENDED : WHILE_LIVE;
  const rest = (Object.keys(TITLES) as ActionName[]).filter((action) => !open.includes(action));
  const startLikeThis = () =>
    void navigate({ to: "/hubs/$hub/orchestrations", params: { hub }, search: { start: instance.instanceId } });
  return (
    <div className="line" role="group" aria-label="Actions">
      {open.map((action) => {
        const Icon = ICONS[action]!;
        return (
          <Button key={action} reason={reason(action)} onClick={() => setAsked(action)}>
            <Icon />
            {TITLES[action]}…
          </Button>
        );
      })}
      <MenuTrigger>
        <AriaButton className="button icon" aria-label="More">
          <Ellipsis />
        </AriaButton>
        <Popover className="popover" placement="bottom end">
          <Menu
            className="menu"
            aria-label="More actions"
            disabledKeys={[...rest.filter((action) => reason(action)), ...(startObstacle ? ["again"] : [])]}
            onAction={(key) => {
              if (key === "again") startLikeThis();
              else if (key === "compare") setComparing(true);
              else setAsked(key as ActionName);
            }}
          >
            {rest.map((action) => (
              <MenuItem key={action} id={action} className="menu-item" textValue={TITLES[action]}>
                {TITLES[action]}
                {reason(action) && <small>{reason(action)}</small>}
              </MenuItem>
            ))}
            <MenuItem id="again" className="menu-item">
              Start one like this…
              {startObstacle && <small>{startObstacle}</small>}
            </MenuItem>
            <MenuItem id="compare" className="menu-item">
              Compare with…
            </MenuItem>
          </Menu>
        </Popover>
      </MenuTrigger>
      {asked === "rewind" && <RewindDialog hub={hub} instance={instance} onClose={close} />}
      {asked === "cancel" && <CancelDialog hub={hub} instance={instance} onClose={close} />}
      {asked && asked !== "rewind" && asked !== "cancel" && (
        <ActionDialog hub={hub} instance={instance} action={asked} onClose={close} />
      )}
      {isComparing && <CompareDialog hub={hub} instance={instance} onClose={() => setComparing(false)} />}
    </div>
  );
}
