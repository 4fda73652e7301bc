/** The buttons of a task queue, and their dialogs. */
import { useNavigate } from "@tanstack/react-router";
import { change, path, withQuery } from "../api/client";
import { useDeletion } from "../api/deletions";
import type { Queue, QueuesChanged } from "../api/types";
import { command } from "../logic/cli";
import { plural } from "../logic/numbers";
import type { Need } from "../logic/rights";
import { ChangeButton } from "../parts/Button";
import { ChangeDialog } from "./ChangeDialog";
import { PauseDialog, type PauseVerb, toPause } from "./Pause";
import { QueueForm } from "./QueueForm";

export interface Asked {
  queue: Queue;
  verb: PauseVerb | "edit" | "delete";
}

interface Props {
  hub: string;
  queue: Queue;
  ask: (asked: Asked) => void;
  /** Whether the buttons are in a row of a table. */
  inRow?: boolean;
}

export const toConfigure = (hub: string): Need => ({ right: "configure", hub, or: "operate" });

export function QueueButtons({ hub, queue, ask, inRow }: Props) {
  const button = (verb: Asked["verb"], title: string) => (
    <ChangeButton
      needs={verb === "edit" || verb === "delete" ? toConfigure(hub) : toPause(hub)}
      {...(inRow && { tone: "plain", tiny: true, "aria-label": `${title} ${queue.name}` })}
      onClick={() => ask({ queue, verb })}
    >
      {title}
    </ChangeButton>
  );
  return (
    <>
      {queue.pause ? button("resume", "Resume") : button("pause", "Pause")}
      {button("edit", "Edit")}
      {!inRow && button("delete", "Delete")}
    </>
  );
}

export function QueueDialog({ hub, queue, verb, onClose }: Asked & { hub: string; onClose: () => void }) {
  const navigate = useNavigate();
  const url = path("hubs", hub, "queues", queue.name);
  const deletion = useDeletion(url);
  if (verb === "edit") return <QueueForm hub={hub} queue={queue} onClose={onClose} />;
  if (verb !== "delete") return <PauseDialog hub={hub} queue={queue.name} verb={verb} onClose={onClose} />;
  return (
    <ChangeDialog
      hub={hub}
      title={<span className="wrap">{`Delete task queue ${queue.name}`}</span>}
      verb="Delete"
      danger
      command={command("queue delete", [queue.name], { hub })}
      // The dialog already says that a pause ends.
      send={(keepPauses) =>
        deletion(() => change<QueuesChanged>("DELETE", withQuery(url, { keepPauses: keepPauses && !queue.pause })))
      }
      onDone={() => void navigate({ to: "/hubs/$hub/queues", params: { hub }, replace: true })}
      onClose={onClose}
    >
      {() => (
        <p>
          Its settings are deleted, and its work is dispatched without its limits{queue.pause && " and its pause"}.{" "}
          {queue.waiting > 0 && `${plural(queue.waiting, "work item is waiting", "work items are waiting")} now.`}
        </p>
      )}
    </ChangeDialog>
  );
}
