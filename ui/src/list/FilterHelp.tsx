/** The menu with examples of all filter terms. */
import { Button as AriaButton, Menu, MenuItem, MenuTrigger, Popover } from "react-aria-components";

const EXAMPLES: [term: string, finds: string][] = [
  ["attention:any", "All that need attention"],
  ["attention:no-worker,retrying", "Also: suspended, held, parked, refused, hanging, ignored-event, deadlocked"],
  ["attention:cancel-ignored", "Stuck cancellations. Also: cancel-deferred, cancel-overdue"],
  ["attention:retrying=Charge", "A reason, for one name"],
  ["status:running,pending", "Any of these statuses"],
  ["canceled:true", "Canceled instances, whatever their status"],
  ["-error:declined", "A minus negates any term"],
  ["error:timeout", "Text in the error"],
  ["last-error:503", "Text in the last error of a step that is being retried, or * for any"],
  ["name:Order*", "A name or name prefix"],
  ["duration>10s", "Time from creation to completion, or until now"],
  ["created>-1h", "Created in the last hour"],
  ["ended>23:00", "Ended after a local time; with a date: 2026-12-25T23:00"],
  ["custom:approval", "Text in the custom status"],
  ["input:Tokyo", "Text in the input"],
  ["tag:team=pay", "A tag with this value"],
  ["version:1.2", "A version, or none"],
  ["parent:order-17", "The sub-orchestrations of an instance"],
];

export function FilterHelp({ add }: { add: (term: string) => void }) {
  return (
    <MenuTrigger>
      <AriaButton className="button plain">Filter syntax</AriaButton>
      <Popover className="popover" placement="bottom start">
        <Menu className="menu" aria-label="Filter examples" onAction={(key) => add(String(key))}>
          {EXAMPLES.map(([term, finds]) => (
            <MenuItem key={term} id={term} className="menu-item" textValue={term}>
              <span className="mono">{term}</span>
              <small>{finds}</small>
            </MenuItem>
          ))}
        </Menu>
      </Popover>
    </MenuTrigger>
  );
}
