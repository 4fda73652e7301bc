/** Advice of the server as a sentence. A command in it links to the page that does the same, if there is one. */
import { Link } from "@tanstack/react-router";
import type { ReactNode } from "react";
import type { PhrasePart } from "../api/types";
import { placeOf } from "../logic/commands";
import { Prose, type Said } from "./Prose";

/** `hub` is the task hub of commands that name none. */
export function Advice({ text, parts, hub }: Said & { hub: string | undefined }) {
  const linked = (shown: ReactNode, part: PhrasePart) => {
    const place = part.kind === "command" && placeOf(part.text, hub);
    if (!place) return shown;
    return (
      <Link to={place.to} search={place.search as never} className="advised" title="Do this in the dashboard">
        {shown}
      </Link>
    );
  };
  return <Prose text={text} parts={parts} around={linked} />;
}
