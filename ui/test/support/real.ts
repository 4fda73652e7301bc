/** Starts a browser with a real server, and sends API requests that prepare and check the tests. */
import type { Browser } from "playwright-core";
import { expect, vi } from "vitest";
import { launch } from "./browser";
import { type Longhaul, startLonghaul, startWorker } from "./longhaul";

export interface RealWorld {
  browser: Browser;
  server: Longhaul;
  ask: <T>(path: string, body?: object) => Promise<T>;
  /** Waits until an orchestration has a status. */
  reaches: (id: string, status: string) => Promise<void>;
  close: () => Promise<void>;
}

/** Starts server, browser and worker. `texts` are those of test/real/worker.py; `null` starts no worker. */
export async function openReal(
  texts: string[] | null = [],
  settings?: Record<string, string>,
  options?: string[],
): Promise<RealWorld> {
  const binary = process.env.LONGHAUL_BIN;
  if (!binary) throw new Error("set LONGHAUL_BIN to the server binary under test");
  const [server, browser] = await Promise.all([startLonghaul(binary, settings, options), launch()]);
  const worker = texts && startWorker(server.endpoint, texts);
  const endWorker = await worker?.catch(async (error: unknown) => {
    await Promise.all([server.close(), browser.close()]);
    throw error;
  });
  const ask = async <T>(path: string, body?: object): Promise<T> => {
    const response = await fetch(`${server.url}/api/v1/hubs/default/${path}`, {
      ...(body && { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(body) }),
    });
    if (!response.ok) throw new Error(`${path}: ${response.status} ${await response.text()}`);
    return (await response.json()) as T;
  };
  const reaches = (id: string, status: string) =>
    vi.waitFor(async () => expect(await ask(`orchestrations/${encodeURIComponent(id)}`)).toMatchObject({ status }), {
      timeout: 60_000,
      interval: 200,
    });
  const close = async () => {
    await Promise.all([browser.close(), endWorker?.()]);
    await server.close();
  };
  return { browser, server, ask, reaches, close };
}
