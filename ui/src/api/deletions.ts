/**
 * Keeps a page from reading what it is deleting. Live events and polls can overtake the answer to the deletion, and the
 * page would then report as an error that its subject is missing.
 */
import { useEffect, useRef } from "react";

/** The paths of the running reads and deletions. */
const reads = new Map<Promise<unknown>, string>();
const deletions = new Map<Promise<unknown>, string>();

const isWithin = (url: string, subject: string) => url === subject || url.startsWith(`${subject}/`);

function running(all: Map<Promise<unknown>, string>, isWanted: (url: string) => boolean): Promise<unknown>[] {
  return [...all].filter(([, url]) => isWanted(url)).map(([work]) => work);
}

function track<T>(all: Map<Promise<unknown>, string>, url: string, work: Promise<T>): Promise<T> {
  const forget = () => all.delete(work);
  all.set(work, url);
  work.then(forget, forget);
  return work;
}

/** Sends a read of `url` as soon as no deletion covers it. */
export async function readAfterDeletions<T>(url: string, send: () => Promise<T>): Promise<T> {
  const covering = () => running(deletions, (subject) => isWithin(url, subject));
  while (covering().length > 0) await Promise.allSettled(covering());
  return track(reads, url, send());
}

/** Sends a deletion after the running reads within `subject`. Later reads wait until it has failed, or until `closed`. */
export function deleteAfterReads<T>(subject: string, send: () => Promise<T>, closed: Promise<void>): Promise<T> {
  const deleted = Promise.allSettled(running(reads, (url) => isWithin(url, subject))).then(send);
  void track(deletions, subject, Promise.race([closed, deleted.then(() => closed)]));
  return deleted;
}

/**
 * Returns the function with which a dialog deletes the subject of its page. After a success, the dialog must stay open
 * until the page is left, which aborts the waiting reads.
 */
export function useDeletion(subject: string): <T>(send: () => Promise<T>) => Promise<T> {
  const closed = useRef(Promise.resolve());
  useEffect(() => {
    let close: () => void;
    closed.current = new Promise((resolve) => (close = resolve));
    return () => close();
  }, []);
  return (send) => deleteAfterReads(subject, send, closed.current);
}
