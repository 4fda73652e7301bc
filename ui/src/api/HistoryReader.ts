/**
 * Loads the history of one instance in pages, and new events when the page requests them. Keeps all events in memory,
 * but only the beginning of each payload, because 100,000 whole payloads would not fit into a browser tab.
 */
import { ApiError, get, path } from "./client";
import type { History, HistoryEvent } from "./types";

const PAGE = 2_000;
/** Maximum number of bytes of each payload that is loaded with its event. The rest is loaded on demand. */
const CUT = 2_048;

export interface HistoryState {
  events: HistoryEvent[];
  total: number;
  reading: boolean;
  error?: Error;
}

const NOTHING: HistoryState = { events: [], total: 0, reading: true };

/** Returns the path of an instance's history, or of the events that one of its rewinds has removed. */
export function historyPath(hub: string, id: string, rewind?: number): string {
  return path("hubs", hub, "orchestrations", id, ...(rewind === undefined ? [] : ["rewinds", rewind]), "history");
}

export class HistoryReader {
  private state = NOTHING;
  private execution: string | undefined;
  private listeners = new Set<() => void>();
  private abort = new AbortController();
  private busy = false;
  /** Whether new events were reported while a request was running. */
  private again = false;

  constructor(
    private readonly hub: string,
    private readonly id: string,
    private readonly rewind?: number,
  ) {}

  readonly subscribe = (listener: () => void): (() => void) => {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  };

  readonly snapshot = (): HistoryState => this.state;

  /** Loads all events after the last known one. */
  async readOn(): Promise<void> {
    if (this.busy) {
      this.again = true;
      return;
    }
    this.busy = true;
    this.abort = new AbortController();
    const { signal } = this.abort;
    try {
      do {
        this.again = false;
        while (await this.page(signal));
      } while (this.again);
      this.become({ reading: false });
    } catch (error) {
      if (!signal.aborted) this.become({ reading: false, error: error as Error });
    } finally {
      this.busy = false;
      // The reader was stopped and started again before the aborted request ended, as when a page is left and reopened.
      if (signal.aborted && this.again) void this.readOn();
    }
  }

  /** Aborts the running request, and drops the one that was to follow it. */
  stop(): void {
    this.again = false;
    this.abort.abort();
  }

  /** Loads one page, and returns whether more events follow. */
  private async page(signal: AbortSignal): Promise<boolean> {
    const last = this.state.events.at(-1);
    const query = { limit: PAGE, cut: CUT, ...(last && { after: last.index, executionId: this.execution }) };
    let page: History;
    try {
      page = await get<History>(historyPath(this.hub, this.id, this.rewind), query, signal);
    } catch (error) {
      if (!(error instanceof ApiError && error.passing) || signal.aborted) throw error;
      await new Promise((resolve) => setTimeout(resolve, 1_000 * (error.retryAfter ?? 1)));
      return true;
    }
    const fresh = page.restarted || (this.execution !== undefined && page.executionId !== this.execution);
    this.execution = page.executionId;
    const known = fresh ? [] : this.state.events;
    this.become({ events: page.items.length > 0 || fresh ? known.concat(page.items) : known, total: page.total });
    return page.next !== undefined && page.items.length > 0;
  }

  private become(change: Partial<HistoryState>): void {
    const { error: _, ...rest } = this.state;
    this.state = { ...rest, ...change };
    for (const listener of this.listeners) listener();
  }
}
