/** A field for a date and a time in the time zone in which the pages show times. */
import { useEffect, useRef } from "react";
import { usePreference } from "../logic/preferences";
import { fieldOfPrinted, zoneOf } from "../logic/time";
import { Field } from "./Field";

interface Props {
  label: string;
  /** Such as `2026-12-23T22:00`, or empty. `timeOfField` converts it. */
  value: string;
  onChange: (value: string) => void;
}

export function TimeField({ label, value, onChange }: Props) {
  const style = usePreference("time");
  const input = useRef<HTMLInputElement>(null);
  useEffect(() => {
    // Browsers ignore text that is pasted into such a field, and may send the event to another element.
    const paste = (event: ClipboardEvent) => {
      const pasted = fieldOfPrinted(event.clipboardData?.getData("text") ?? "", style);
      if (pasted && document.activeElement === input.current) onChange(pasted);
    };
    document.addEventListener("paste", paste);
    return () => document.removeEventListener("paste", paste);
  }, [style, onChange]);
  return (
    <Field label={label} hint={`Time in ${zoneOf(style)}.`}>
      {(id) => (
        <input
          ref={input}
          id={id}
          type="datetime-local"
          value={value}
          onChange={(event) => onChange(event.target.value)}
        />
      )}
    </Field>
  );
}
