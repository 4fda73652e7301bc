/** Saves screenshots of the open pages in test/out when a test has failed. */
import { basename, dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { afterEach } from "vitest";
import { openPages } from "./browser";

const OUT = fileURLToPath(new URL("../out/", import.meta.url));

/** Time for one screenshot, in milliseconds. The test may have failed because its page hangs. */
const TIMEOUT_MS = 10_000;

afterEach(async ({ task }) => {
  if (task.result?.state !== "fail") return;
  const name = `${basename(task.file.name, ".test.ts")} ${task.name}`.replace(/\W+/g, "-").slice(0, 120);
  const folder = basename(dirname(task.file.name));
  await Promise.allSettled(
    [...openPages].map((page, number) =>
      page.screenshot({ path: `${OUT}${folder}/${name}-${number}.png`, fullPage: true, timeout: TIMEOUT_MS }),
    ),
  );
});
