/** The options of a bulk rewind, and what it would run again in a sample of the orchestrations. */
import type { BatchRewinds, RewindChoice } from "../api/types";
import { RewindChoices } from "../instance/RewindChoices";
import { count, plural } from "../logic/numbers";
import { eventNames, fieldsOf, type RewindOptions } from "../logic/rewinds";
import { Check, TextField } from "../parts/Field";
import { InstanceLink } from "../parts/Links";
import { Phrase } from "../parts/Prose";

interface Props {
  hub: string;
  options: RewindOptions;
  onChange: (options: RewindOptions) => void;
  /** Absent while the plan for these options is loading. */
  rewinds: BatchRewinds | undefined;
}

export function BulkRewind({ hub, options, onChange, rewinds }: Props) {
  const set = (part: RewindOptions) => onChange({ ...options, ...part });
  const of = ({ from, call, failedCall = false, onlyFailed, reopen }: RewindChoice) => ({
    ...options,
    ...(reopen && { reopen }),
    from,
    call: failedCall ? undefined : call,
    failedCall,
    onlyFailed,
  });
  return (
    <>
      <RewindChoices
        choices={rewinds?.choices ?? []}
        isChosen={(choice) => JSON.stringify(fieldsOf(of(choice))) === JSON.stringify(fieldsOf(options))}
        onChoose={(choice) => onChange(of(choice))}
      />
      <TextField
        label="From step"
        value={options.from ?? ""}
        onChange={(from) => set({ from, call: undefined, onlyFailed: undefined })}
        placeholder="Only what failed"
        hint="This activity or sub-orchestration and all later steps run again. Orchestrations without it are skipped."
      />
      {options.from && (
        <Check
          label="Start at its last failed call instead of its first call"
          value={options.failedCall ?? false}
          onChange={(failedCall) => set({ failedCall })}
        />
      )}
      <Check
        label="Also reopen completed and terminated orchestrations"
        value={options.reopen ?? false}
        onChange={(reopen) => set({ reopen })}
      />
      {(options.dropEvents || rewinds?.lateEvents) && (
        <Check
          label={options.from ? "Remove the events that arrived after this step" : "Drop the late events"}
          value={options.dropEvents ?? false}
          onChange={(dropEvents) => set({ dropEvents })}
        />
      )}
      {rewinds && rewinds.checked > 0 && <Summary hub={hub} rewinds={rewinds} />}
    </>
  );
}

function Summary({ hub, rewinds }: { hub: string; rewinds: BatchRewinds }) {
  const { checked, steps, warnings, lateEvents } = rewinds;
  return (
    <div className="stack" role="group" aria-label="What runs again">
      <p>
        {steps.length === 0 ? "No step runs" : "These steps run"} again in the {plural(checked, "orchestration")}{" "}
        checked.
        {lateEvents && ` ${plural(lateEvents.kept, "late event")} will be delivered${eventNames(lateEvents)}.`}
      </p>
      {steps.length > 0 && (
        <ul className="sample">
          {steps.map((step) => (
            <li key={`${step.kind} ${step.name}`} className="wrap">
              <strong>{step.name}</strong> × {count(step.count)}{" "}
              {step.succeeded > 0 && <span className="faint">{count(step.succeeded)} had succeeded</span>}
            </li>
          ))}
        </ul>
      )}
      {warnings.map(({ count: affected, instanceId, warning }) => (
        <div key={warning.kind} className="note warning">
          <span>
            In {count(affected)} of them, such as <InstanceLink hub={hub} id={instanceId} />:{" "}
            <Phrase text={warning.text} parts={warning.textParts} />
          </span>
        </div>
      ))}
    </div>
  );
}
