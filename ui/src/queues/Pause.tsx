/** Pausing and resuming a task queue or a whole task hub. */
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { change, path } from "../api/client";
import { hubs } from "../api/queries";
import type { Pause, QueuesChanged } from "../api/types";
import { command } from "../logic/cli";
import type { Need } from "../logic/rights";
import { ChangeButton } from "../parts/Button";
import { TextField } from "../parts/Field";
import { Lasted } from "../parts/Time";
import { ChangeDialog } from "./ChangeDialog";

export type PauseVerb = "pause" | "resume";

export const toPause = (hub: string): Need => ({ right: "manage", hub, or: "operate" });

export function PauseState({ pause }: { pause: Pause | undefined }) {
  if (!pause) return <span className="running">Active</span>;
  return (
    <span className="suspended" title={pause.reason}>
      Paused
    </span>
  );
}

/** Says since when and why `subject` is paused. */
export function PauseText({ subject, pause }: { subject: string; pause: Pause }) {
  return (
    <span className="grow wrap">
      <strong>
        {subject} has been paused for <Lasted from={pause.since} />.
      </strong>{" "}
      None of its work is dispatched. {pause.reason && `Reason: ${pause.reason}`}
    </span>
  );
}

/** Returns the pause of a task hub, if it has one. */
export function useHubPause(hub: string): Pause | undefined {
  return useQuery(hubs).data?.items.find(({ name }) => name.toLowerCase() === hub.toLowerCase())?.pause;
}

/** A note for all pages of a task hub while it is paused. */
export function HubPauseNote({ hub }: { hub: string }) {
  const pause = useHubPause(hub);
  const [asked, setAsked] = useState(false);
  return (
    <>
      {pause && (
        <div className="note warning" role="status">
          <div className="line">
            <PauseText subject={`Task hub ${hub}`} pause={pause} />
            <ChangeButton needs={toPause(hub)} onClick={() => setAsked(true)}>
              Resume task hub
            </ChangeButton>
          </div>
        </div>
      )}
      {asked && <PauseDialog hub={hub} verb="resume" onClose={() => setAsked(false)} />}
    </>
  );
}

interface Props {
  hub: string;
  /** Name of the task queue; absent for the whole task hub. */
  queue?: string;
  verb: PauseVerb;
  onClose: () => void;
}

export function PauseDialog({ hub, queue, verb, onClose }: Props) {
  const [text, setText] = useState("");
  const reason = text.trim() || undefined;
  const title = verb === "pause" ? "Pause" : "Resume";
  const subject = queue ? `task queue ${queue}` : `task hub ${hub}`;
  const url = queue ? path("hubs", hub, "queues", queue, verb) : path("hubs", hub, verb);
  return (
    <ChangeDialog
      hub={hub}
      title={<span className="wrap">{`${title} ${subject}`}</span>}
      verb={title}
      command={queue ? command(`queue ${verb}`, [queue], { reason, hub }) : command(`hub ${verb}`, [hub], { reason })}
      send={() => change<QueuesChanged>("POST", url, { reason })}
      onClose={onClose}
    >
      {() =>
        verb === "pause" ? (
          <>
            <p className="soft">
              None of its work is dispatched until you resume it. Work already in progress continues, and applications
              can still start orchestrations and raise events.
            </p>
            <TextField
              label="Reason"
              value={text}
              onChange={setText}
              hint="Optional. It is shown wherever work waits for this pause."
              autoFocus
            />
          </>
        ) : (
          <p className="soft">
            Its work is dispatched again,{" "}
            {queue ? "within its limits, unless the task hub is paused." : "except that of paused task queues."}
          </p>
        )
      }
    </ChangeDialog>
  );
}
