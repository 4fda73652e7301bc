/** The dialog that creates a task queue or changes its settings. */
import { useState } from "react";
import { ApiError, change, path, withQuery } from "../api/client";
import type { Queue, QueuesChanged } from "../api/types";
import { command } from "../logic/cli";
import { isSwitch, ON, optionsOf, patchOf, type Setting, textsOf } from "../logic/queues";
import { Check, TextField } from "../parts/Field";
import { ChangeDialog } from "./ChangeDialog";

export const FIELDS: [setting: Setting, label: string, hint: string][] = [
  ["activities", "Activities", "Comma-separated names, or prefixes ending in *."],
  ["orchestrations", "Orchestrations", "Their activities belong to it, too."],
  ["entities", "Entities", "Names of entities."],
  ["priority", "Priority", "From 1 (highest) to 5 (lowest). Default: 3."],
  ["concurrency", "Concurrency", "Maximum concurrent activities and entity batches."],
  ["instances", "Instances", "Maximum orchestrations in progress."],
  ["rate", "Rate", "Turns, activities and entity operations, such as 100/s, 30/m or 500/h."],
  ["burst", "Burst", "Maximum work items dispatched together."],
  ["timeout", "Timeout", "An activity fails after this time, such as 2m."],
  ["heartbeatTimeout", "Heartbeat timeout", "An activity fails after this time without a heartbeat."],
  ["maxDeliveries", "Deliveries", "An activity fails after being lost this many times in a row."],
  ["tenant", "Tenants by", "tag:NAME, id-prefix:SEPARATOR or instance."],
  ["tenantConcurrency", "Tenant concurrency", "Maximum concurrency per tenant."],
  ["tenantInstances", "Tenant instances", "Maximum instances in progress per tenant."],
  ["tenantRate", "Tenant rate", "Maximum rate per tenant."],
  ["uncancelable", "Uncancelable", "its activities run and keep their results even if their instance is canceled"],
];

interface Props {
  hub: string;
  /** Absent for a new task queue. */
  queue?: Queue;
  /** Names that a new task queue cannot have, because the request would change the existing one. */
  taken?: string[];
  onClose: () => void;
}

export function QueueForm({ hub, queue, taken = [], onClose }: Props) {
  const [before] = useState(() => textsOf(queue?.settings ?? {}));
  const [texts, setTexts] = useState(before);
  const [typed, setTyped] = useState("");
  const name = queue?.name ?? typed.trim();
  const patch = patchOf(before, texts);
  const exists = taken.includes(name.toLowerCase()) ? "A task queue with this name already exists." : undefined;
  const unchanged = queue && Object.keys(patch).length === 0 ? "Change a setting first." : undefined;
  return (
    <ChangeDialog
      hub={hub}
      title={<span className="wrap">{queue ? `Edit task queue ${name}` : "New task queue"}</span>}
      verb={queue ? "Save" : "Create"}
      reason={name === "" ? "Enter a name." : (exists ?? unchanged)}
      command={command("queue set", [name || "NAME"], { ...optionsOf(patch), hub })}
      send={(keepPauses) =>
        change<QueuesChanged>("POST", withQuery(path("hubs", hub, "queues", name), { keepPauses }), patch)
      }
      onClose={onClose}
    >
      {(error) => {
        const refused = (field: string) =>
          error instanceof ApiError && error.field === field
            ? "The server rejected this change; see below."
            : undefined;
        return (
          <>
            {!queue && (
              <TextField
                label="Name"
                value={typed}
                onChange={setTyped}
                hint="3 to 64 letters, digits and hyphens. It also takes work that has this name in the tag DTS_TaskQueue."
                wrong={exists ?? refused("name")}
                autoFocus
              />
            )}
            <p className="soft">Limits apply across all workers. Leave a field empty to use its default.</p>
            <div className="pair queue-fields">
              {FIELDS.filter(([setting]) => !isSwitch(setting)).map(([setting, label, hint]) => (
                <TextField
                  key={setting}
                  label={label}
                  value={texts[setting]}
                  onChange={(text) => setTexts({ ...texts, [setting]: text })}
                  hint={hint}
                  wrong={refused(setting)}
                />
              ))}
            </div>
            {FIELDS.filter(([setting]) => isSwitch(setting)).map(([setting, label, hint]) => (
              <Check
                key={setting}
                label={`${label}: ${hint}`}
                value={texts[setting] === ON}
                onChange={(isOn) => setTexts({ ...texts, [setting]: isOn ? ON : "" })}
              />
            ))}
          </>
        );
      }}
    </ChangeDialog>
  );
}
