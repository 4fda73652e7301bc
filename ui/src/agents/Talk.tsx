/** The transcript of a session, which opens at its end, and the field for a new message. */
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { Bot, ChevronRight, SendHorizontal, User, Wrench } from "lucide-react";
import { useDeferredValue, useState } from "react";
import { change, path } from "../api/client";
import type { AgentMessage, Entity, ToolCall, Transcript } from "../api/types";
import { readable } from "../logic/json";
import { bytes, count, plural } from "../logic/numbers";
import { Button } from "../parts/Button";
import { ErrorNote } from "../parts/ErrorNote";
import { Search } from "../parts/Search";
import { Sign } from "../parts/Status";
import { Clock } from "../parts/Time";
import { useObstacle } from "../parts/useObstacle";
import { Markdown } from "./Markdown";

/** Number of the last messages that are shown initially, and that a button adds. */
const PAGE = 100;

interface Props {
  hub: string;
  transcript: Transcript;
  entity: Entity;
}

export function Talk({ hub, transcript, entity }: Props) {
  const [typed, setTyped] = useState("");
  const [most, setMost] = useState(PAGE);
  const wanted = useDeferredValue(typed.trim().toLowerCase());
  const found = [...transcript.messages.entries()].filter(
    ([, message]) => wanted === "" || textsOf(message).some((text) => text?.toLowerCase().includes(wanted)),
  );
  const { dropped, backlog } = entity;
  return (
    <section className="talk" aria-label="Session">
      <header>
        <h2 className="grow clip">{transcript.session.key}</h2>
        <Search label="Find in the transcript" value={typed} onChange={setTyped} />
      </header>
      <div className="transcript" tabIndex={0} role="log" aria-label="Transcript">
        <div>
          {found.length > most && (
            <Button onClick={() => setMost(most + PAGE)}>{plural(found.length - most, "earlier message")}</Button>
          )}
          {transcript.session.external ? (
            <p className="note">
              This conversation is in the worker’s large payload store, which Longhaul cannot read.
            </p>
          ) : (
            found.length === 0 && <p className="soft">{wanted ? "No message matches." : "No messages yet."}</p>
          )}
          {found.slice(-most).map(([place, message]) => (
            <Message key={place} message={message} />
          ))}
          {dropped && (
            <p className="notice" data-tone="failed">
              <Sign tone="failed" />
              <span className="grow">
                <b>{plural(dropped.count, "signal was", "signals were")} dropped.</b>{" "}
                <span className="soft">They are not in this transcript.</span>
              </span>
              <span className="soft small">
                <Clock at={dropped.lastAt} />
              </span>
            </p>
          )}
          {backlog > 0 && (
            <p className="notice" data-tone="waiting">
              <Sign tone="waiting" />
              {plural(backlog, "operation is waiting", "operations are waiting")} for the agent.
            </p>
          )}
        </div>
      </div>
      <Composer hub={hub} transcript={transcript} />
    </section>
  );
}

function textsOf({ text, error, calls }: AgentMessage): (string | undefined)[] {
  return [text, error, ...calls.flatMap((call) => [call.name, call.arguments?.text, call.result?.text])];
}

function Message({ message: { role, at, text, calls, error, otherContents, tokens } }: { message: AgentMessage }) {
  return (
    <article className={role === "user" || role === "assistant" ? `said ${role}` : "said"}>
      <span className="tile">{role === "assistant" ? <Bot /> : <User />}</span>
      <header className="line">
        <b className="wrap">{role.charAt(0).toUpperCase() + role.slice(1)}</b>
        <span className="faint small grow">{at && <Clock at={at} />}</span>
        {tokens && (
          <span className="faint small">
            {count(tokens.input)} tokens in · {count(tokens.output)} out
          </span>
        )}
      </header>
      <div>
        {calls.length > 0 && (
          <div className="calls">
            {calls.map((call, place) => (
              <Call key={place} call={call} />
            ))}
          </div>
        )}
        {text !== undefined && (role === "assistant" ? <Markdown text={text} /> : <p dir="auto">{text}</p>)}
        {error !== undefined && (
          <p className="failed">
            <code>{error}</code>
          </p>
        )}
        {otherContents.length > 0 && (
          <span className="faint small wrap">Only in the state: {otherContents.join(", ")}</span>
        )}
      </div>
    </article>
  );
}

function Call({ call: { name, arguments: given, result } }: { call: ToolCall }) {
  return (
    <details>
      <summary>
        <ChevronRight />
        <Wrench />
        <code className="clip">
          <b>{name}</b>
        </code>
        <code className="clip grow">{readable(given?.text.slice(0, 200) ?? "")}</code>
        {result && bytes(result.bytes)}
      </summary>
      <dl>
        {Object.entries({ Arguments: given, Result: result }).map(([title, payload]) => [
          <dt key={title}>{title}</dt>,
          <dd key={`${title} value`} tabIndex={0}>
            <code>{payload ? readable(payload.text) + (payload.truncated ? "…" : "") : "none"}</code>
          </dd>,
        ])}
      </dl>
    </details>
  );
}

function Composer({ hub, transcript: { session } }: Omit<Props, "entity">) {
  const [text, setText] = useState("");
  const client = useQueryClient();
  const send = useMutation({
    mutationFn: (sent: string) => change("POST", path("hubs", hub, "agents", session.id, "message"), { text: sent }),
    onSuccess: (_, sent) => {
      // The user may have begun the next message meanwhile.
      setText((typed) => (typed.startsWith(sent) ? typed.slice(sent.length) : typed));
      void client.invalidateQueries({ queryKey: [hub] });
    },
  });
  const forbidden = useObstacle({ right: "start", hub });
  const obstacle =
    forbidden ??
    (send.isPending ? "The message is being sent." : text.trim() === "" ? "The message is empty." : undefined);
  const submit = () => obstacle === undefined && send.mutate(text);
  return (
    <div className="composer stack">
      {send.error && <ErrorNote error={send.error} />}
      <form onSubmit={(event) => (event.preventDefault(), submit())}>
        <textarea
          aria-label="Message"
          placeholder={`Send a message to ${session.agent}`}
          value={text}
          onChange={(event) => setText(event.target.value)}
          onKeyDown={({ key, ctrlKey, metaKey }) => key === "Enter" && (ctrlKey || metaKey) && submit()}
        />
        <div className="row">
          {session.size.nearLimit && <Sign tone="warn" />}
          <span className="soft small grow">
            {session.size.nearLimit && "The session is almost full, so this message may be dropped."}
          </span>
          <kbd>Ctrl Enter</kbd>
          <Button type="submit" reason={obstacle}>
            <SendHorizontal />
            Send
          </Button>
        </div>
      </form>
    </div>
  );
}
