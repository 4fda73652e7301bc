/** Builds the parts of the fake server's texts. */
import type { PhrasePart, Reason, Why } from "../../src/api/types";

/** Returns the parts of a text of the tests: commands stand between backticks, and `name` is a name where it occurs. */
export function inParts(text: string, name?: string): PhrasePart[] {
  const parts = text.split("`").flatMap((section, n): PhrasePart[] => {
    if (n % 2 === 1) return [{ kind: "command", text: section }];
    if (name === undefined) return [{ kind: "text", text: section }];
    const around = section.split(name).map((it): PhrasePart => ({ kind: "text", text: it }));
    return around.flatMap((it, k) => (k === 0 ? [it] : [{ kind: "name", text: name }, it]));
  });
  return parts.filter((part) => part.text !== "");
}

/** Creates an explanation as the server does: the first reason is also the summary. */
export function waiting(reasons: (Pick<Reason, "kind" | "text"> & Partial<Reason>)[]): Omit<Why, "asOf"> {
  const all = reasons.map((reason) => ({
    severity: "ok" as const,
    textParts: inParts(reason.text, reason.queue ?? reason.instanceId ?? reason.worker?.id),
    ...(reason.advice && { adviceParts: inParts(reason.advice) }),
    ...reason,
  }));
  const { text, textParts, severity } = all[0]!;
  return { summary: text, summaryParts: textParts, waiting: true, severity, reasons: all };
}
