/** The connection string of a task hub, and an example program in the selected language. */
import type { Connect } from "../api/types";
import { CommandLine, Copy } from "../parts/Copy";

interface Props {
  program: Connect;
  /** Selected language. Falls back to the first one if there is no example for it. */
  language: string | undefined;
  choose: (language: string) => void;
}

export function Examples({ program, language, choose }: Props) {
  const { connectionString, snippets } = program;
  const snippet = snippets.find((one) => one.language === language) ?? snippets[0];
  return (
    <>
      <CommandLine line={connectionString} />
      <span className="choices languages" role="group" aria-label="Language">
        {snippets.map((one) => (
          <button key={one.language} type="button" aria-pressed={one === snippet} onClick={() => choose(one.language)}>
            {one.title}
          </button>
        ))}
      </span>
      {snippet?.install && <Text text={snippet.install} what="installation" />}
      {snippet?.environment && <Text text={snippet.environment} what="commands" />}
      {snippet && <Text text={snippet.code} what="example" />}
    </>
  );
}

/** A text with its line breaks, and a button that copies it. */
function Text({ text, what }: { text: string; what: string }) {
  return (
    <div className="snippet">
      <Copy text={text} what={what} />
      <pre tabIndex={0}>{text}</pre>
    </div>
  );
}
