import { expect, test } from "vitest";
import type { PartKind, PhrasePart } from "../api/types";
import { asSentence, isOneWord, partsOf, visible } from "./phrase";

const part = (kind: PartKind, text: string): PhrasePart => ({ kind, text });

test.each([
  [[part("text", "start "), part("name", "pay!")], "Start pay!."],
  [[part("name", "pay"), part("text", " is parked")], "pay is parked."],
  [[part("text", "it fails: "), part("quote", "no card.")], "It fails: no card."],
  [[part("text", "run "), part("command", "longhaul backlog")], "Run longhaul backlog."],
  [[part("text", "to continue: "), part("command", "longhaul backlog")], "To continue: longhaul backlog"],
])("the sentence of %j", (parts, expected) => {
  const texts = asSentence(parts).map(({ text }) => text);
  expect(texts.join("")).toBe(expected);
});

test("a text without parts has no command", () => {
  const text = "start `longhaul hub delete shop`";
  expect(partsOf(text, undefined)).toEqual([part("text", text)]);
});

test("hidden characters are shown as escapes", () => {
  expect(visible("a\u202eb\n\u2069\u001b", "name")).toBe(String.raw`a\u202eb\u000a\u2069\u001b`);
  expect(visible("a\u202eb\nc", "prose")).toBe("a\\u202eb\nc");
});

test("only ordinary words go without quotation marks", () => {
  const ordinary = ["Charge", "@stock@mug-1.2", "注文"];
  expect([...ordinary, "", "a b", "`a`", "a”", "a\u202e", "a\u3164b"].filter(isOneWord)).toEqual(ordinary);
});
