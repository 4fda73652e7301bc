/** Shows the server's texts for people. Those of users in them are isolated, so that they cannot pass for its words. */
import { Fragment, type ReactNode } from "react";
import type { PhrasePart } from "../api/types";
import { asSentence, isOneWord, partsOf, visible } from "../logic/phrase";

export interface Said {
  text: string;
  parts?: PhrasePart[] | undefined;
  /** Wraps a part, for example in a link. */
  around?: (shown: ReactNode, part: PhrasePart, before: PhrasePart | undefined) => ReactNode;
}

/** A text as a sentence, with a capital letter and a full stop. */
export function Prose({ text, parts, ...rest }: Said) {
  return <Phrase text={text} parts={asSentence(partsOf(text, parts))} {...rest} />;
}

/** A text as it is. */
export function Phrase({ text, parts, around = (shown) => shown }: Said) {
  return partsOf(text, parts).map((part, index, all) => (
    <Fragment key={index}>{around(<Part {...part} />, part, all[index - 1])}</Fragment>
  ));
}

export function Part({ kind, text }: PhrasePart) {
  if (kind === "text") return visible(text, "prose");
  if (kind === "command") return <code dir="ltr">{text}</code>;
  if (kind === "name" && isOneWord(text)) return <bdi>{text}</bdi>;
  return (
    <q className="quoted">
      <bdi>{visible(text, kind === "name" ? "name" : "prose")}</bdi>
    </q>
  );
}
