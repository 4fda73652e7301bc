/** The button that opens the rewind dialog at one step of a finished orchestration. */
import { useQuery } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { Rewind } from "lucide-react";
import { orchestration } from "../api/queries";
import type { RunStep } from "../api/types";
import { ChangeButton } from "../parts/Button";

/** `id` is the orchestration that called the step. */
export function RewindFromHere({ hub, id, step }: { hub: string; id: string; step: RunStep }) {
  const navigate = useNavigate();
  const instance = useQuery({ ...orchestration(hub, id), enabled: step.call !== undefined }).data;
  const { name: from, call } = step;
  if (call === undefined || instance?.completedAt === undefined) return null;
  const open = () =>
    void navigate({
      to: "/hubs/$hub/orchestrations/$id",
      params: { hub, id },
      search: { action: "rewind", from, call },
    });
  return (
    <ChangeButton needs={{ right: "manage", hub }} onClick={open}>
      <Rewind />
      Rewind from here…
    </ChangeButton>
  );
}
