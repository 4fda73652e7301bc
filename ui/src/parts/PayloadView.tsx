/** Shows a payload of a user program: JSON as a tree, other payloads as text. Long payloads are cut. */
import { Maximize2 } from "lucide-react";
import { useQuery } from "@tanstack/react-query";
import { useMemo, useState } from "react";
import { sameOrigin, text as fetchText } from "../api/client";
import type { Payload } from "../api/types";
import { type Json, printed, readable, readJson } from "../logic/json";
import { bytes } from "../logic/numbers";
import { Button } from "./Button";
import { Copy } from "./Copy";
import { Dialog } from "./Dialog";
import { ErrorNote } from "./ErrorNote";
import { JsonTree, SearchableJson } from "./JsonTree";

/** Maximum size of a payload that is shown whole. Larger ones can only be downloaded: they would block the page. */
const SHOWN_BYTES_MAX = 4 * 1024 * 1024;

interface Props {
  title: string;
  payload: Payload | undefined;
  /** Whether it is the subject of its page. It is then loaded whole, and can be searched. */
  isMain?: boolean;
  /** Whether the payload is absent only because it has not been read. */
  isUnread?: boolean;
}

export function PayloadView({ title, payload, isMain, isUnread }: Props) {
  const [raw, setRaw] = useState(false);
  const [large, setLarge] = useState(false);
  const [wantsAll, setWantsAll] = useState(isMain ?? false);
  const whole = useQuery({
    queryKey: ["payload", payload?.href, payload?.bytes, payload?.text],
    queryFn: () => fetchText(payload!.href!),
    enabled: wantsAll && payload?.href !== undefined && payload.bytes <= SHOWN_BYTES_MAX,
    gcTime: 0,
  });
  const shown = whole.data ?? payload?.text ?? "";
  const json = useMemo(() => readJson(shown), [shown]);

  if (payload === undefined) {
    return (
      <div className="payload part">
        <header>
          <h2 className="minor">{title}</h2>
          {!isUnread && <span className="faint small">none</span>}
        </header>
      </div>
    );
  }
  const cut = payload.truncated && whole.data === undefined;
  return (
    <div className={isMain ? "payload part large" : "payload part"}>
      <header>
        <h2 className="minor">{title}</h2>
        <span className="faint small grow">{bytes(payload.bytes)}</span>
        {json && <Toggle raw={raw} setRaw={setRaw} />}
        <Button
          className="bare"
          onClick={() => setLarge(true)}
          aria-label={`Enlarge ${title}`}
          title="Enlarge and search"
        >
          <Maximize2 />
        </Button>
        <Copy text={raw ? shown : readable(shown)} what={title} />
      </header>
      {payload.external && (
        <p className="note small">
          This payload is in your application’s large payload store. Only the reference to it is shown.
        </p>
      )}
      <Body text={raw ? shown : readable(shown)} json={raw ? undefined : json} hasTools={isMain ?? false} />
      {cut && payload.href && (
        <div className="line small">
          <span className="faint">Only the beginning is shown.</span>
          {payload.bytes <= SHOWN_BYTES_MAX && (
            <Button tiny onClick={() => setWantsAll(true)} reason={whole.isFetching ? "Loading…" : undefined}>
              Load all
            </Button>
          )}
          <a href={sameOrigin(payload.href)} download>
            Download
          </a>
        </div>
      )}
      {whole.error && <ErrorNote error={whole.error} />}
      {large && (
        <Dialog title={title} wide onClose={() => setLarge(false)}>
          <div className="payload large">
            <Body text={json && raw ? printed(json) : shown} json={raw ? undefined : json} hasTools />
          </div>
          <div className="foot">
            {json && <Toggle raw={raw} setRaw={setRaw} />}
            <Button onClick={() => setLarge(false)}>Close</Button>
          </div>
        </Dialog>
      )}
    </div>
  );
}

function Toggle({ raw, setRaw }: { raw: boolean; setRaw: (raw: boolean) => void }) {
  return (
    <Button tone="plain" tiny aria-pressed={raw} onClick={() => setRaw(!raw)}>
      Raw
    </Button>
  );
}

function Body({ text, json, hasTools }: { text: string; json: Json | undefined; hasTools: boolean }) {
  return (
    <div className="payload-body" tabIndex={0} role="group" aria-label="Content">
      {json ? (
        hasTools ? (
          <SearchableJson value={json} />
        ) : (
          <JsonTree value={json} />
        )
      ) : (
        <pre>{text === "" ? <span className="faint">empty text</span> : text}</pre>
      )}
    </div>
  );
}
