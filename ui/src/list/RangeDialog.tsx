/** The dialog for a period with a beginning and an end of the user's choice. */
import { useState } from "react";
import { type PeriodField, rangeOf, withRange } from "../logic/periods";
import { usePreference } from "../logic/preferences";
import { FormDialog } from "../parts/Dialog";
import { TimeField } from "../parts/TimeField";

interface Props {
  q: string;
  field: PeriodField;
  onChoose: (q: string) => void;
  onClose: () => void;
}

export function RangeDialog({ q, field, onChoose, onClose }: Props) {
  const style = usePreference("time");
  const [{ from, to }, setRange] = useState(() => rangeOf(q, field, style));
  return (
    <FormDialog
      title={field === "ended" ? "Ended between" : "Created between"}
      verb="Apply"
      busy={false}
      error={null}
      reason={
        from === "" && to === ""
          ? "Enter a start or end time."
          : from !== "" && to !== "" && to <= from
            ? "The end time must be after the start time."
            : undefined
      }
      onSubmit={() => {
        onChoose(withRange(q, field, from, to, style));
        onClose();
      }}
      onClose={onClose}
    >
      <div className="pair">
        <TimeField label="From" value={from} onChange={(value) => setRange({ from: value, to })} />
        <TimeField label="Until" value={to} onChange={(value) => setRange({ from, to: value })} />
      </div>
      <p className="soft small">Leave one empty for no limit.</p>
    </FormDialog>
  );
}
