/** The field for the name of an external event. It suggests the names that completed instances have received. */
import { useQueries, useQuery } from "@tanstack/react-query";
import { orchestrations, steps } from "../api/queries";
import { term } from "../logic/filter";
import { Button } from "../parts/Button";
import { TextField } from "../parts/Field";

/** Maximum numbers of the completed instances that are read, and of the suggestions. */
const [INSTANCES_MAX, NAMES_MAX] = [5, 8];

interface Props {
  hub: string;
  /** Name of the orchestration. */
  orchestration: string;
  value: string;
  onChange: (value: string) => void;
}

export function EventNameField({ hub, orchestration, value, onChange }: Props) {
  const filter = { q: `status:completed ${term("name", orchestration)}`, root: false };
  const completed = useQuery(orchestrations(hub, filter, INSTANCES_MAX)).data?.items ?? [];
  const read = useQueries({ queries: completed.map(({ instanceId }) => steps(hub, instanceId)) });
  const events = read.flatMap(({ data }) => data?.items.filter(({ kind }) => kind === "event") ?? []);
  const names = [...new Set(events.map(({ name }) => name))].slice(0, NAMES_MAX);
  return (
    <>
      <TextField label="Event name" value={value} onChange={onChange} autoFocus />
      {names.length > 0 && (
        <div className="line suggestions" role="group" aria-label="Suggestions">
          <span className="soft small">Completed instances received</span>
          {names.map((name) => (
            <Button key={name} tiny onClick={() => onChange(name)}>
              <span className="clip">{name}</span>
            </Button>
          ))}
        </div>
      )}
    </>
  );
}
