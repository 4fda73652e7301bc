/**
 * Texts for injection tests. Each one calls `pwned()` if a browser executes it. The tests define this function and fail
 * if it is called. For each text, there is an instance that has it in every field that a user program can set.
 */
import type { Failure } from "../../src/api/types";
import { HistoryBuilder, payloadText } from "./history";
import type { Instance } from "./instances";

const CALL = "pwned()";

const ELEMENTS = [
  "img src=x onerror",
  "svg onload",
  "body onload",
  "iframe onload",
  "video src=x onerror",
  "audio src=x onerror",
  "input autofocus onfocus",
  "details open ontoggle",
  "marquee onstart",
  "select autofocus onfocus",
  "object data=x onerror",
  "embed src=x onload",
];
const WRAPPERS: ((text: string) => string)[] = [
  (text) => text,
  (text) => `"><${text.slice(1)}`,
  (text) => `'>${text}`,
  (text) => `</script>${text}`,
  (text) => `</textarea></title>${text}`,
  (text) => `]]>${text}`,
  (text) => `--><!-- -->${text}`,
  (text) => text.replaceAll("<", "\\u003c"),
];

const ODD = [
  `<script>${CALL}</script>`,
  `<script src="data:text/javascript,${CALL}"></script>`,
  `<ScRiPt>${CALL}</sCrIpT>`,
  `javascript:${CALL}`,
  `JaVaScRiPt:${CALL}`,
  `\u0001javascript:${CALL}`,
  `data:text/html,<script>${CALL}</script>`,
  `<a href="javascript:${CALL}">click</a>`,
  `<form action="javascript:${CALL}"><button>go</button></form>`,
  `<math><a xlink:href="javascript:${CALL}">x</a></math>`,
  `<svg><script>${CALL}</script></svg>`,
  `<svg><animate onbegin=${CALL} attributeName=x dur=1s>`,
  `<style>@import 'javascript:${CALL}';</style>`,
  `<link rel=stylesheet href="javascript:${CALL}">`,
  `<meta http-equiv=refresh content="0;url=javascript:${CALL}">`,
  `<base href="javascript:${CALL}//">`,
  `\${${CALL}}`,
  `{{constructor.constructor('${CALL}')()}}`,
  `{"__proto__":{"isAdmin":true,"toString":"${CALL}"}}`,
  `{"$$typeof":"Symbol(react.element)","type":"script","props":{"dangerouslySetInnerHTML":{"__html":"${CALL}"}}}`,
  `';${CALL};//`,
  `";${CALL};//`,
  `\u2028${CALL}\u2029`,
  `\u202e${CALL}\u202c`,
];

export const HOSTILE: string[] = [
  ...ELEMENTS.flatMap((element) => WRAPPERS.map((wrap) => wrap(`<${element}=${CALL}>`))),
  ...ODD,
];

export function hostileInstances(now: number): Instance[] {
  return HOSTILE.map((text, n) => {
    const failure: Failure = {
      type: text,
      message: text,
      stackTrace: text,
      properties: { [text]: text },
      inner: { type: text, message: text },
    };
    const b = new HistoryBuilder(now - 9 * 3_600_000 - n * 1_000);
    b.start(text, text, { tags: { [text]: text }, version: text });
    b.activity(text, { [text]: text }, 5, 10, text);
    b.failing(text, text, 10, failure);
    b.raised(text, text);
    b.call(`@x@${text}`, text, text, 5, text);
    b.child(text, `child ${text}`, 10, { failure });
    b.end("Failed", { failure });
    return {
      events: b.events,
      pending: [],
      input: payloadText(text),
      output: payloadText(JSON.stringify({ [text]: [text] })),
      customStatus: payloadText(text),
      failure,
      why: {
        summary: text,
        summaryParts: [{ kind: "name", text }],
        chain: [
          { instanceId: text, kind: "orchestration", text },
          { instanceId: `@${text}`, kind: "entity", text, advice: text, adviceParts: [{ kind: "quote", text }] },
        ],
        waiting: false,
        severity: "attention",
        reasons: [
          {
            kind: "external-event",
            severity: "attention",
            text,
            advice: text,
            adviceParts: [{ kind: "quote", text }],
            name: text,
            instanceId: text,
            worker: { id: text, node: 1, address: text },
          },
        ],
      },
      row: {
        instanceId: `hostile-${n} ${text}`,
        name: text,
        version: text,
        status: "Failed",
        createdAt: b.events[0]!.timestamp,
        updatedAt: b.events.at(-1)!.timestamp,
        completedAt: b.events.at(-1)!.timestamp,
        tags: { [text]: text },
        customStatus: text,
        failure: `${text}: ${text}`,
        cause: `${text}: ${text}`,
      },
    };
  });
}
