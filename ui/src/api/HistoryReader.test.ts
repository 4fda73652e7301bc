import { afterEach, expect, test, vi } from "vitest";
import { HistoryReader } from "./HistoryReader";

afterEach(() => void vi.unstubAllGlobals());

/** Replaces `fetch` by requests that end only when they are aborted. */
function hangingFetch() {
  const fetch = vi.fn(
    (_url: string, { signal }: RequestInit) =>
      new Promise((_resolve, reject) => signal?.addEventListener("abort", () => reject(signal.reason))),
  );
  vi.stubGlobal("fetch", fetch);
  return fetch;
}

const settled = () => new Promise((resolve) => setTimeout(resolve));

test("a reader that is stopped does not load the events that were reported before", async () => {
  const [fetch, reader] = [hangingFetch(), new HistoryReader("default", "a")];
  void reader.readOn();
  void reader.readOn();
  reader.stop();
  await settled();
  expect(fetch).toHaveBeenCalledTimes(1);
});

test("a reader that is started again before its aborted request has ended loads the history", async () => {
  const [fetch, reader] = [hangingFetch(), new HistoryReader("default", "a")];
  void reader.readOn();
  reader.stop();
  void reader.readOn();
  await settled();
  expect(fetch).toHaveBeenCalledTimes(2);
  reader.stop();
});
