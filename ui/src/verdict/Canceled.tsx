/** The ways out of a cancellation that is ignored or deferred. */
import { useQuery } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { orchestration } from "../api/queries";
import type { ActionName, CancellationState } from "../api/types";
import { ChangeButton } from "../parts/Button";
import { useRight } from "../parts/useObstacle";

const WAYS_OUT: Partial<Record<CancellationState, [action: ActionName, title: string][]>> = {
  ignored: [
    ["resume", "Resume…"],
    ["retry", "Retry…"],
  ],
  deferred: [
    ["resume", "Resume…"],
    ["cancel", "Force…"],
  ],
};

/** The buttons for the instance `id`, which can be a descendant of the one on the page. */
export function CanceledActions({ hub, id }: { hub: string; id: string }) {
  const needs = { right: "manage", hub } as const;
  const mayManage = useRight(needs);
  const state = useQuery({ ...orchestration(hub, id), enabled: mayManage }).data?.cancellation?.state;
  const navigate = useNavigate();
  const ways = mayManage && state && WAYS_OUT[state];
  if (!ways) return null;
  const ask = (action: ActionName) =>
    void navigate({ to: "/hubs/$hub/orchestrations/$id", params: { hub, id }, search: { action } });
  return (
    <div className="row">
      {ways.map(([action, title]) => (
        <ChangeButton key={action} needs={needs} onClick={() => ask(action)}>
          {title}
        </ChangeButton>
      ))}
    </div>
  );
}
