import { expect, test, vi } from "vitest";
import { deleteAfterReads, readAfterDeletions } from "./deletions";

/** Returns a request that the test answers. */
function request() {
  let answer!: () => void;
  let refuse!: (error: Error) => void;
  const answered = new Promise<void>((resolve, reject) => ([answer, refuse] = [resolve, reject]));
  return { send: vi.fn(() => answered), answered, answer, refuse };
}

/** Returns whether a request is sent, once all promises that can settle have done so. */
async function isSent({ send }: ReturnType<typeof request>): Promise<boolean> {
  await new Promise((resolve) => setTimeout(resolve));
  return send.mock.calls.length > 0;
}

test("a deletion waits for the running reads of its subject, and for no others", async () => {
  const [own, other, deletion, dialog] = [request(), request(), request(), request()];
  const read = readAfterDeletions("/a-1/why", own.send);
  void readAfterDeletions("/a-10", other.send);
  void deleteAfterReads("/a-1", deletion.send, dialog.answered);
  expect(await isSent(deletion)).toBe(false);
  own.refuse(new Error("aborted"));
  await expect(read).rejects.toThrow("aborted");
  expect(await isSent(deletion)).toBe(true);
});

test("after a deletion, reads of its subject wait until the dialog is closed", async () => {
  const [own, other, dialog] = [request(), request(), request()];
  await deleteAfterReads("/b-1", () => Promise.resolve(), dialog.answered);
  void readAfterDeletions("/b-1", own.send);
  void readAfterDeletions("/b-10", other.send);
  expect([await isSent(own), await isSent(other)]).toEqual([false, true]);
  dialog.answer();
  expect(await isSent(own)).toBe(true);
});

test("reads continue if the deletion fails", async () => {
  const [read, deletion, dialog] = [request(), request(), request()];
  const deleted = deleteAfterReads("/c", deletion.send, dialog.answered);
  void readAfterDeletions("/c/history", read.send);
  expect(await isSent(read)).toBe(false);
  deletion.refuse(new Error("refused"));
  await expect(deleted).rejects.toThrow("refused");
  expect(await isSent(read)).toBe(true);
});

test("reads continue if the dialog is closed before the server answers", async () => {
  const [read, deletion, dialog] = [request(), request(), request()];
  void deleteAfterReads("/d", deletion.send, dialog.answered);
  void readAfterDeletions("/d", read.send);
  dialog.answer();
  expect(await isSent(read)).toBe(true);
});
