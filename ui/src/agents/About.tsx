/** The size, the last failure and the tokens of a session. */
import type { Entity, Transcript } from "../api/types";
import { Fact } from "../instance/InstanceFacts";
import { bytes, compact, count, plural } from "../logic/numbers";
import { RaiseLimit } from "../overview/RaiseLimit";
import { InstanceLink } from "../parts/Links";
import { Meter } from "../parts/Meter";
import { SparkBars } from "../parts/Spark";
import { Sign } from "../parts/Status";
import { Time } from "../parts/Time";
import { percentOf } from "./Sessions";

export function About({
  hub,
  transcript: { session, messages },
  entity,
}: {
  hub: string;
  transcript: Transcript;
  entity: Entity;
}) {
  const size = entity.size ?? session.size;
  const percent = percentOf({ ...session, size });
  const [failure] = [entity.dropped, entity.failed]
    .filter((it) => it !== undefined)
    .sort((a, b) => Date.parse(b.lastAt) - Date.parse(a.lastAt));
  const responses = messages.flatMap(({ tokens }) => (tokens ? [tokens.input + tokens.output] : []));
  return (
    <section className="about" aria-label="About this session" tabIndex={0}>
      {!session.external && (
        <section data-tone={size.nearLimit ? "warn" : undefined}>
          <div className="row">
            <h2 className="grow">Size</h2>
            <span className="pill">
              {size.nearLimit && <Sign tone="warn" />}
              {percent}% of the limit
            </span>
          </div>
          <div className="figure">
            <p>
              <strong>{bytes(size.bytes)}</strong>
              of {bytes(size.limit)}
            </p>
          </div>
          <Meter label="Session size" percent={percent} />
          {(size.nearLimit || entity.dropped) && <RaiseLimit hub={hub} tone="primary" />}
        </section>
      )}
      {failure && (
        <section>
          <div className="row">
            <h2 className="grow">Last failure</h2>
            <span className="faint small">
              <Time at={failure.lastAt} />
            </span>
          </div>
          <pre>{failure.lastError.message}</pre>
          <dl className="pairs">
            <Fact name="Operation">
              <code>{failure.lastOperation}</code>
            </Fact>
            <Fact name={failure === entity.dropped ? "Dropped signals" : "Failed operations"}>
              {count(failure.count)}
            </Fact>
          </dl>
        </section>
      )}
      {!session.external && (
        <section>
          <h2>Tokens</h2>
          {responses.length === 0 ? (
            <p className="soft">No token usage reported.</p>
          ) : (
            <>
              <div className="figure">
                <p>
                  <strong>{compact(session.tokens.input + session.tokens.output)}</strong>
                  in {plural(responses.length, "response")}
                </p>
                <SparkBars values={responses} />
                <span className="span">
                  <span>first response</span>
                  last
                </span>
              </div>
              <dl className="pairs">
                <Fact name="Input">{count(session.tokens.input)}</Fact>
                <Fact name="Output">{count(session.tokens.output)}</Fact>
              </dl>
            </>
          )}
        </section>
      )}
      <section>
        <h2>Entity</h2>
        <InstanceLink hub={hub} id={session.id} />
        <dl className="pairs">
          <Fact name="Messages">{session.external ? "Unknown" : count(session.messages)}</Fact>
          <Fact name="Tool calls">{session.external ? "Unknown" : count(session.toolCalls)}</Fact>
          <Fact name="Pending operations">{count(entity.backlog)}</Fact>
          <Fact name="Lock">{entity.lockedBy ? <InstanceLink hub={hub} id={entity.lockedBy} /> : "None"}</Fact>
        </dl>
      </section>
    </section>
  );
}
