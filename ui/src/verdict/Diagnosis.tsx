/** The page of an orchestration or entity for callers who may diagnose it, but not read its payloads. */
import { useQuery } from "@tanstack/react-query";
import { why } from "../api/queries";
import { Loaded } from "../parts/ErrorNote";
import { Phrase } from "../parts/Prose";
import { useRight } from "../parts/useObstacle";
import { isUneventful, Waiting } from "./Waiting";

/** Whether the caller sees only the diagnosis of a task hub's instances. */
export function useOnlyDiagnoses(hub: string): boolean {
  const reads = useRight({ right: "read", hub });
  return useRight({ right: "observe" }) && !reads;
}

export function Diagnosis({ hub, kind, id }: { hub: string; kind: "orchestrations" | "entities"; id: string }) {
  return (
    <div className="stack">
      <h1 className="wrap">{id}</h1>
      <Loaded query={useQuery(why(hub, kind, id))}>
        {(found) =>
          found.reasons.every(isUneventful) ? (
            <p>
              <Phrase text={found.summary} parts={found.summaryParts} />
            </p>
          ) : (
            <Waiting hub={hub} id={id} why={found} />
          )
        }
      </Loaded>
      <p className="soft">Viewing payloads, error messages and the history requires the “read” permission.</p>
    </div>
  );
}
