/** A failure and its causes, outermost first, each with a collapsed stack trace. */
import type { Failure } from "../api/types";
import { Copy } from "./Copy";
import { StackTrace } from "./StackTrace";

export function FailureChain({ failure }: { failure: Failure }) {
  const chain = causes(failure);
  return (
    <ol className="failure">
      {chain.map((one, index) => (
        <li key={index}>
          <div className="line">
            {index > 0 && <span className="faint small">caused by</span>}
            <strong className="mono wrap">{one.type}</strong>
            {one.nonRetriable && <span className="tag">not retried</span>}
            <span className="grow" />
            <Copy text={() => asText(one)} what="failure" />
          </div>
          <p className="failure-message">{one.message}</p>
          {one.stackTrace && <StackTrace trace={one.stackTrace} />}
          {one.properties && Object.keys(one.properties).length > 0 && (
            <dl className="facts">
              {Object.entries(one.properties).map(([key, value]) => (
                <div key={key}>
                  <dt>{key}</dt>
                  <dd className="mono wrap">{typeof value === "string" ? value : JSON.stringify(value)}</dd>
                </div>
              ))}
            </dl>
          )}
        </li>
      ))}
    </ol>
  );
}

/** Maximum number of causes that are shown. */
const CAUSES_MAX = 50;

export function causes(failure: Failure): Failure[] {
  const chain: Failure[] = [];
  for (let one: Failure | undefined = failure; one && chain.length < CAUSES_MAX; one = one.inner) chain.push(one);
  return chain;
}

export function asText(failure: Failure): string {
  return [`${failure.type}: ${failure.message}`, failure.stackTrace].filter(Boolean).join("\n");
}
