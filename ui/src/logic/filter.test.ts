import { expect, test } from "vitest";
import {
  beginning,
  includesChildren,
  shownBy,
  statusesOf,
  term,
  withField,
  without,
  withStatus,
  withTerms,
} from "./filter";

test("values with special characters are quoted", () => {
  expect(term("name", "OrderFlow")).toBe("name:OrderFlow");
  expect(term("name", "a,b")).toBe('name:"a,b"');
  expect(term("name", 'say "hi" \\o/')).toBe('name:"say \\"hi\\" \\\\o/"');
  for (const value of ["'a'", "a|b", "-a", "<Main>", ""]) expect(term("name", value)).toBe(`name:"${value}"`);
  expect(beginning("id", "order-4")).toBe("id:order-4*");
  expect(beginning("id", "my order")).toBe('id:"my order"*');
});

test("a status replaces the previous one, and choosing it again removes it", () => {
  const failed = withStatus("name:A status:running created>-1h", "Failed");
  expect(failed).toBe("name:A created>-1h status:failed");
  expect(withStatus(failed, "Failed")).toBe("name:A created>-1h");
  expect(withStatus("status:failed,running", "Failed")).toBe("status:failed");
});

test("a word that only contains a status filter is not one", () => {
  expect(statusesOf("xstatus:failed")).toEqual([]);
  expect(statusesOf("a status:Failed,Running b")).toEqual(["failed", "running"]);
});

test("a term is removed by position, not by text", () => {
  const terms = ["a", "b", "a"].map((text) => ({ field: "id" as const, text, label: text }));
  expect(without(terms, 0)).toBe("b a");
});

test("texts in quotes are no terms", () => {
  const q = 'error:"bad status:failed here" status:running';
  expect(statusesOf(q)).toEqual(["running"]);
  expect(withField(q, "status")).toBe('error:"bad status:failed here"');
  expect(withField('name:"open', "status", "status:failed")).toBe('name:"open status:failed');
});

test("a pasted time and a value in other quotes are one term", () => {
  for (const time of ["2026-12-18 01:45:00 UTC", "2026-12-18 01:45:00.007+01:00", "'2026-12-18 01:45 CET'"]) {
    expect(withField(`a created>${time} -name:A`, "created")).toBe("a -name:A");
  }
  expect(statusesOf("-error:“bad status:failed here” error:can't status:running")).toEqual(["running"]);
});

test("a term is added once", () => {
  expect(withTerms("a", 'error:"card declined"')).toBe('a error:"card declined"');
  expect(withTerms('a error:"card declined"', 'error:"card declined"')).toBe('a error:"card declined"');
});

test("a negated term stays when its field is set", () => {
  expect(withStatus("-status:completed", "Failed")).toBe("-status:completed status:failed");
});

test("some terms include sub-orchestrations", () => {
  expect(["attention:any", "root:false", "parent:a"].map(includesChildren)).toEqual([true, true, true]);
  expect(["-attention:any", "root:true", "name:a"].map(includesChildren)).toEqual([false, false, false]);
});

test("a list in the order of the ends stands only for those that have ended", () => {
  expect(shownBy("name:A", "-ended")).toBe("name:A -status:pending,running,suspended");
  expect(shownBy("ended:today", "-ended")).toBe("ended:today");
  expect(shownBy("name:A", "-created")).toBe("name:A");
});
