/**
 * Browser tests with the fake server, or with a real one if LONGHAUL_REAL is set. LONGHAUL_TEST_JOBS run in parallel.
 */
import { defineConfig } from "vitest/config";

const folder = process.env.LONGHAUL_REAL ? "real" : "flows";

export default defineConfig({
  root: new URL("..", import.meta.url).pathname,
  test: {
    include: [`test/${folder}/**/*.test.ts`],
    setupFiles: ["test/support/screenshots.ts"],
    environment: "node",
    testTimeout: 120_000,
    hookTimeout: 120_000,
    // A browser can hang on a busy machine. The summary names the tests that were repeated.
    retry: 1,
    // Like the timeout of locators in support/browser.ts: it allows for a busy machine.
    expect: { poll: { timeout: 25_000 } },
    maxWorkers: Number(process.env.LONGHAUL_TEST_JOBS ?? 2),
  },
});
