/** The filter of the list: a text field with filter syntax, and menus that add terms to it. */
import { useQuery } from "@tanstack/react-query";
import { type FormEvent, useEffect, useRef, useState } from "react";
import { names } from "../api/queries";
import type { ListSearch } from "../logic/address";
import { includesChildren, term, withTerms } from "../logic/filter";
import { type PeriodField, periodOf, PERIODS, withPeriod } from "../logic/periods";
import { PeriodChoice } from "../parts/PeriodChoice";
import { useNarrow } from "../parts/useNarrow";
import { useRight } from "../parts/useObstacle";
import { FilterHelp } from "./FilterHelp";
import { RangeDialog } from "./RangeDialog";
import { Views } from "./Views";

export type Show = (change: Partial<ListSearch>) => void;

const FIELDS: [field: PeriodField, label: string][] = [
  ["created", "Created"],
  ["ended", "Ended"],
];

export function Filter({ hub, search, show }: { hub: string; search: ListSearch; show: Show }) {
  const { q = "", children } = search;
  const [text, setText] = useState(q);
  useEffect(() => setText(q), [q]);
  const [range, setRange] = useState<PeriodField>();
  const isNarrow = useNarrow();
  const [isUnfolded, setUnfolded] = useState(false);
  const field = useRef<HTMLInputElement>(null);
  const mayRead = useRight({ right: "read", hub });
  const known = useQuery({ ...names(hub), enabled: mayRead }).data?.orchestrations ?? [];
  const submit = (event: FormEvent) => {
    event.preventDefault();
    show({ q: text.trim() });
  };
  return (
    <form className="line" role="search" onSubmit={submit}>
      <div className="filter">
        <input
          ref={field}
          type="search"
          data-search
          aria-label="Filter"
          placeholder="ID, or  name:Order*  error:declined"
          spellCheck={false}
          autoComplete="off"
          value={text}
          onChange={(event) => setText(event.target.value)}
        />
        <kbd aria-hidden="true">/</kbd>
      </div>
      {isNarrow && (
        <button type="button" className="button" aria-expanded={isUnfolded} onClick={() => setUnfolded(!isUnfolded)}>
          Options
        </button>
      )}
      {(!isNarrow || isUnfolded) && (
        <>
          <FilterHelp
            add={(example) => {
              setText(withTerms(text, example));
              // The menu gives the focus back to its button when it closes.
              setTimeout(() => field.current?.focus(), 50);
            }}
          />
          <Views search={search} show={show} />
          <select
            className="choice"
            aria-label="Filter by: Name"
            value=""
            onChange={(event) => show({ q: `${q} ${event.target.value}`.trim() })}
          >
            <option value="" disabled>
              Name
            </option>
            {known.map(({ name }) => (
              <option key={name} value={term("name", name)}>
                {name}
              </option>
            ))}
          </select>
          {FIELDS.map(([field, label]) => (
            <PeriodChoice
              key={field}
              label={label}
              periods={PERIODS}
              value={periodOf(q, field)}
              onChoose={(id) => show({ q: withPeriod(q, field, id) })}
              onRange={() => setRange(field)}
            />
          ))}
          <label className="check">
            <input
              type="checkbox"
              checked={children === true || includesChildren(q)}
              disabled={includesChildren(q)}
              onChange={(event) => show({ children: event.target.checked ? true : undefined } as ListSearch)}
            />
            Sub-orchestrations
          </label>
        </>
      )}
      {range && (
        <RangeDialog q={q} field={range} onChoose={(next) => show({ q: next })} onClose={() => setRange(undefined)} />
      )}
    </form>
  );
}
