/** The page of one entity: its state, lock, pending operations and failures. */
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { getRouteApi, Link } from "@tanstack/react-router";
import { useState } from "react";
import { change, path } from "../api/client";
import { entity, why } from "../api/queries";
import type { Entity } from "../api/types";
import { Fact } from "../instance/InstanceFacts";
import { DeleteDialog } from "../entities/DeleteDialog";
import { InstanceLink } from "../parts/Links";
import { Diagnosis, useOnlyDiagnoses } from "../verdict/Diagnosis";
import { Waiting } from "../verdict/Waiting";
import { command, inputOptions } from "../logic/cli";
import { count } from "../logic/numbers";
import { usePreference } from "../logic/preferences";
import { timeOfField } from "../logic/time";
import { ChangeButton } from "../parts/Button";
import { Crumbs } from "../parts/Crumbs";
import { FormDialog } from "../parts/Dialog";
import { Loaded } from "../parts/ErrorNote";
import { FailureChain } from "../parts/FailureChain";
import { JsonField, TextField } from "../parts/Field";
import { PayloadView } from "../parts/PayloadView";
import { StateSize } from "../parts/StateSize";
import { Time } from "../parts/Time";
import { TimeField } from "../parts/TimeField";

const route = getRouteApi("/hubs/$hub/entities/$id");

export function EntityPage() {
  const { hub, id } = route.useParams();
  return useOnlyDiagnoses(hub) ? <Diagnosis hub={hub} kind="entities" id={id} /> : <WholePage hub={hub} id={id} />;
}

function WholePage({ hub, id }: { hub: string; id: string }) {
  const query = useQuery(entity(hub, id));
  const explained = useQuery({ ...why(hub, "entities", id), enabled: query.data !== undefined }).data;
  const [signaling, setSignaling] = useState(false);
  const [deleting, setDeleting] = useState(false);
  const navigate = route.useNavigate();
  const toList = () => navigate({ to: "/hubs/$hub/entities", params: { hub }, replace: true });
  return (
    <Loaded query={query}>
      {({ name, key, state, size, failed, dropped, backlog, lockedBy, modifiedAt }) => (
        <>
          <div className="fill">
            <header className="top">
              <Crumbs here={key || name} isHeading copy={{ text: id, what: "entity ID" }}>
                <Link to="/hubs/$hub/entities" params={{ hub }} activeOptions={{ exact: true }}>
                  Entities
                </Link>
                <Link to="/hubs/$hub/entities" params={{ hub }} search={{ name }} activeOptions={{ exact: true }}>
                  <span className="clip">{name}</span>
                </Link>
              </Crumbs>
              {name.startsWith("dafx") && state && (
                <Link to="/hubs/$hub/agents/$id" params={{ hub, id }} className="button">
                  Transcript
                </Link>
              )}
              <ChangeButton needs={{ right: "start", hub }} onClick={() => setSignaling(true)}>
                Signal…
              </ChangeButton>
              <ChangeButton needs={{ right: "manage", hub }} onClick={() => setDeleting(true)}>
                Delete…
              </ChangeButton>
            </header>
            <div className="sheet stack">
              {explained && <Waiting hub={hub} id={id} why={explained} />}
              <div className="instance">
                <PayloadView isMain title="State" payload={state} />
                <dl className="facts">
                  {size && (
                    <Fact name="Size">
                      <StateSize size={size} withLimit />
                    </Fact>
                  )}
                  <Fact name="Pending operations">{count(backlog)}</Fact>
                  <Fact name="Locked by">
                    {lockedBy ? <InstanceLink hub={hub} id={lockedBy} /> : <span className="faint">not locked</span>}
                  </Fact>
                  <Fact name="Modified">
                    <Time at={modifiedAt} />
                  </Fact>
                </dl>
              </div>
              <Failures title="Dropped signals" failures={dropped} />
              <Failures title="Failed operations" failures={failed} />
            </div>
          </div>
          {deleting && (
            <DeleteDialog
              hub={hub}
              id={id}
              title="Delete the entity"
              onDeleted={toList}
              onClose={() => setDeleting(false)}
            />
          )}
          {signaling && <SignalDialog hub={hub} id={id} onClose={() => setSignaling(false)} />}
        </>
      )}
    </Loaded>
  );
}

function Failures({ title, failures }: { title: string; failures: Entity["failed"] }) {
  if (!failures) return null;
  return (
    <section aria-label={title}>
      <div className="section-head">
        <h2>{title}</h2>
        <span className="soft wrap">
          {count(failures.count)} in total, last <span className="mono">{failures.lastOperation}</span>,{" "}
          <Time at={failures.lastAt} />
        </span>
      </div>
      <FailureChain failure={failures.lastError} />
    </section>
  );
}

function SignalDialog({ hub, id, onClose }: { hub: string; id: string; onClose: () => void }) {
  const [form, setForm] = useState({ operation: "", input: "", at: "" });
  const client = useQueryClient();
  const { operation, input, at } = form;
  const style = usePreference("time");
  const scheduledTime = at && new Date(timeOfField(at, style)).toISOString();
  const signal = useMutation({
    mutationFn: () =>
      change("POST", `${path("hubs", hub, "entities", id)}/signal`, {
        operation: operation.trim(),
        ...(input.trim() && { inputText: input }),
        ...(scheduledTime && { scheduledTime }),
      }),
    onSuccess: () => {
      void client.invalidateQueries({ queryKey: [hub] });
      onClose();
    },
  });
  return (
    <FormDialog
      title="Signal"
      verb="Send"
      busy={signal.isPending}
      error={signal.error}
      reason={operation.trim() === "" ? "The operation needs a name." : undefined}
      command={command("entity signal", [id, operation.trim() || "OPERATION"], {
        hub,
        ...inputOptions(input),
        at: scheduledTime,
      })}
      onSubmit={() => signal.mutate()}
      onClose={onClose}
    >
      <p className="soft">A worker runs the operation. Signals do not return a result.</p>
      <TextField
        label="Operation"
        value={operation}
        onChange={(value) => setForm({ ...form, operation: value })}
        autoFocus
      />
      <JsonField label="Input" value={input} onChange={(value) => setForm({ ...form, input: value })} />
      <TimeField label="Deliver at" value={at} onChange={(value) => setForm({ ...form, at: value })} />
    </FormDialog>
  );
}
