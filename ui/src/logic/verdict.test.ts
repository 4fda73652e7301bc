import { expect, test } from "vitest";
import type { ChainLink, Concern, Reason, ReasonKind } from "../api/types";
import { causeOf } from "./verdict";

const reason = (kind: ReasonKind, severity: Concern = "ok"): Reason => ({ kind, severity, text: "" });
const link = (cause: Reason): ChainLink => ({ instanceId: "child", kind: "orchestration", text: "", reason: cause });

const [orderly, stuck] = [reason("canceled"), reason("canceled", "attention")];
const [child, running, noWorker] = [reason("child"), reason("at-worker"), reason("no-worker", "attention")];

test("without a cancellation, the cause is at the end of the chain, or else the first reason", () => {
  expect(causeOf(child, [noWorker], link(running))).toBe(running);
  expect(causeOf(child, [noWorker], undefined)).toBe(child);
});

test("an orderly cancellation does not hide what holds it up", () => {
  expect(causeOf(orderly, [running], undefined)).toBe(orderly);
  expect(causeOf(orderly, [noWorker], undefined)).toBe(noWorker);
  expect(causeOf(orderly, [child], link(stuck))).toBe(stuck);
  expect(causeOf(orderly, [child], link(running))).toBe(running);
});

test("a healthy sub-orchestration does not hide a stuck cancellation", () => {
  expect(causeOf(stuck, [child], link(running))).toBe(stuck);
  expect(causeOf(stuck, [child], link(noWorker))).toBe(noWorker);
});
