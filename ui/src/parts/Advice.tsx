/** Advice of the server as a sentence. A command in it links to the page that does the same, if there is one. */
import { Link } from "@tanstack/react-router";
import { Fragment } from "react";
import { placeOf } from "../logic/commands";
import { sentence } from "./Prose";

/** `hub` is the task hub of commands that name none. */
export function Advice({ text, hub }: { text: string; hub: string | undefined }) {
  // A command at the end has no full stop, which would be copied with it.
  const [, lead, last] = /^([^`]+?:) (longhaul .+)$/s.exec(text) ?? [];
  return (
    <>
      {sentence(lead ?? text)
        .split("`")
        .map((part, index) => (
          <Fragment key={index}>{index % 2 === 0 ? part : <Command line={part} hub={hub} />}</Fragment>
        ))}{" "}
      {last && <Command line={last} hub={hub} />}
    </>
  );
}

function Command({ line, hub }: { line: string; hub: string | undefined }) {
  const place = placeOf(line, hub);
  if (!place) return <code>{line}</code>;
  return (
    <Link to={place.to} search={place.search as never} className="advised" title="Do this in the dashboard">
      <code>{line}</code>
    </Link>
  );
}
