import { expect, test } from "vitest";
import { differOnlyInHiddenMessages } from "./causes";

test("only causes with the same type and no message look the same", () => {
  const typed = (errorType: string, cause = errorType) => ({ cause, errorType });
  expect(differOnlyInHiddenMessages([typed("CardError"), typed("CardError")])).toBe(true);
  expect(differOnlyInHiddenMessages([{ cause: "(hidden)" }, { cause: "(hidden)" }])).toBe(true);
  expect(differOnlyInHiddenMessages([typed("CardError"), typed("Timeout")])).toBe(false);
  expect(differOnlyInHiddenMessages([typed("CardError"), typed("CardError", "CardError: expired")])).toBe(false);
});
