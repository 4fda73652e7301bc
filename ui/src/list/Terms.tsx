/** The terms of the filter as the server parsed them, each with a button to remove it. */
import type { Term } from "../api/types";
import { without } from "../logic/filter";
import { labelOf } from "../logic/periods";
import type { Show } from "./Filter";

export function Terms({ terms, show }: { terms: Term[]; show: Show }) {
  if (terms.length === 0) return null;
  return (
    <>
      <div className="chips">
        {terms.map((one, index) => {
          const label = labelOf(one);
          return (
            <span key={index} className="chip">
              <span className="clip" title={label}>
                {label}
              </span>
              <button
                type="button"
                aria-label={`Remove filter: ${label}`}
                onClick={() => show({ q: without(terms, index) })}
              >
                ×
              </button>
            </span>
          );
        })}
        {terms.length > 1 && (
          <button type="button" className="quiet small" onClick={() => show({ q: "" })}>
            Clear all
          </button>
        )}
      </div>
      <TermWarnings terms={terms} />
    </>
  );
}

/** The server's warnings about terms that may be meant otherwise than they were read, or that exclude nothing. */
export function TermWarnings({ terms }: { terms: Term[] }) {
  return terms
    .flatMap(({ warning, unmatched }) => [warning, unmatched])
    .map(
      (warning, index) =>
        warning && (
          <p key={index} className="note warning wrap" role="status">
            {warning}
          </p>
        ),
    );
}
