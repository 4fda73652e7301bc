/**
 * Renders the Markdown of a model's reply. The library only parses it: the tokens become React elements, so HTML in the text
 * stays text. Images become links, and only HTTP links are kept, so that a reply can neither run nor load anything.
 */
import { Lexer, type MarkedToken, type Token } from "marked";
import { Fragment, memo, type ReactNode } from "react";

/** Limits beyond which text is shown as it is, because parsing or drawing it could block the page. */
const [CHARS_MAX, DEPTH_MAX] = [30_000, 20];

export const Markdown = memo(function Markdown({ text }: { text: string }) {
  const tokens = parse(text);
  if (!tokens) return <p dir="auto">{text}</p>;
  return (
    <div className="markdown" dir="auto">
      {render(tokens, 0)}
    </div>
  );
});

function parse(text: string): Token[] | undefined {
  try {
    return text.length > CHARS_MAX ? undefined : Lexer.lex(text);
  } catch {
    // Very deep nesting exhausts the stack.
    return undefined;
  }
}

function render(tokens: Token[], depth: number): ReactNode {
  return tokens.map((token, place) => (
    <Fragment key={place}>{depth > DEPTH_MAX ? token.raw : element(token as MarkedToken, depth)}</Fragment>
  ));
}

function element(token: MarkedToken, depth: number): ReactNode {
  const inner = (tokens: Token[]) => render(tokens, depth + 1);
  switch (token.type) {
    case "space":
    case "def":
      return null;
    case "text":
      return token.tokens ? inner(token.tokens) : decoded(token.text);
    case "escape":
      return token.text;
    case "paragraph":
      return <p>{inner(token.tokens)}</p>;
    case "heading":
      // The headings of a reply are not part of the page's outline.
      return <p className="heading">{inner(token.tokens)}</p>;
    case "strong":
      return <strong>{inner(token.tokens)}</strong>;
    case "em":
      return <em>{inner(token.tokens)}</em>;
    case "del":
      return <del>{inner(token.tokens)}</del>;
    case "codespan":
      return <code>{token.text}</code>;
    case "code":
      return <pre>{token.text}</pre>;
    case "blockquote":
      return <blockquote>{inner(token.tokens)}</blockquote>;
    case "br":
      return <br />;
    case "hr":
      return <hr />;
    case "checkbox":
      return token.checked ? "☑ " : "☐ ";
    case "link":
      return link(token.href, inner(token.tokens));
    case "image":
      return link(token.href, `Image: ${token.text || token.href}`);
    case "list": {
      const items = token.items.map((item, place) => <li key={place}>{inner(item.tokens)}</li>);
      return token.ordered ? <ol start={Number(token.start)}>{items}</ol> : <ul>{items}</ul>;
    }
    case "table": {
      const row = (cells: typeof token.header, Cell: "th" | "td") =>
        cells.map(({ tokens, align }, place) => (
          <Cell key={place} style={{ textAlign: align ?? "start" }}>
            {inner(tokens)}
          </Cell>
        ));
      return (
        <table>
          <thead>
            <tr>{row(token.header, "th")}</tr>
          </thead>
          <tbody>
            {token.rows.map((cells, place) => (
              <tr key={place}>{row(cells, "td")}</tr>
            ))}
          </tbody>
        </table>
      );
    }
    case "html":
      return token.block ? <p>{token.raw.trimEnd()}</p> : token.raw;
    default:
      return token.raw;
  }
}

function link(target: string, content: ReactNode): ReactNode {
  const href = decoded(target);
  if (!/^https?:\/\//i.test(href)) return content;
  return (
    <a href={href} title={href} target="_blank" rel="noreferrer">
      {content}
    </a>
  );
}

/** Replaces character references such as `&amp;`. The browser's parser gets only the reference, which cannot contain a tag. */
function decoded(text: string): string {
  return text.replace(
    /&#?\w{1,32};/g,
    (reference) => new DOMParser().parseFromString(`<p>${reference}`, "text/html").body.textContent,
  );
}

/** Returns the beginning of a reply without the most common markup, for a preview in one line. */
export function withoutMarkup(text: string): string {
  return text.replace(/^#{1,6} |\*\*|`/gm, "");
}
