/** Starts a real server on free local ports with a new data directory, and a Python worker for it. */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { type IncomingMessage, request, type ServerResponse } from "node:http";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { script, serveDist, type Site } from "./dist";

const REPOSITORY = fileURLToPath(new URL("../../../", import.meta.url));

/** The line of the banner with the HTTP address. A binary that was built without the dashboard names only the API. */
const ADDRESS = /(?:Dashboard|HTTP API)\s+(http\S+)/;

export interface Longhaul extends Site {
  endpoint: string;
}

/** Starts the server. `settings` are environment variables such as `LONGHAUL_DASHBOARD__READ_ONLY`, and `options` those of `dev`. */
export async function startLonghaul(
  binary: string,
  settings: Record<string, string> = {},
  options: string[] = [],
): Promise<Longhaul> {
  const data = mkdtempSync(join(tmpdir(), "longhaul-ui-"));
  const ports = ["--port", "0", "--dashboard-port", "0"];
  const place = options.includes("--ephemeral") ? [] : ["--data", data];
  const server = spawn(binary, ["dev", ...place, ...ports, "--with-parent", ...options], {
    stdio: ["ignore", "pipe", "pipe"],
    env: { ...process.env, ...settings },
  });
  const close = async () => {
    await end(server);
    rmSync(data, { recursive: true, force: true });
  };
  try {
    const said = await until(server, (text) => ADDRESS.test(text) && text.includes("Ctrl-C"));
    const url = ADDRESS.exec(said)![1]!.replace(/\/$/, "");
    const endpoint = /Endpoint=([^;]+)/.exec(said)![1]!;
    const page = await (await fetch(url)).text();
    if (page.includes(await script())) return { url, endpoint, close };
    // The binary has no dashboard, or another build: serve ui/dist, and forward the API requests to the server.
    const site = await serveDist((asked, answered) => forward(url, asked, answered));
    return { url: site.url, endpoint, close: async () => void (await Promise.all([site.close(), close()])) };
  } catch (error) {
    await close();
    throw error;
  }
}

function forward(to: string, asked: IncomingMessage, answered: ServerResponse): void {
  const onward = request(to + asked.url, { method: asked.method, headers: asked.headers }, (response) => {
    answered.writeHead(response.statusCode!, response.headers);
    response.pipe(answered);
  });
  onward.on("error", () => answered.destroy());
  answered.on("close", () => onward.destroy());
  asked.pipe(onward);
}

/** Starts a worker of test/real in the virtual environment of the Python SDK's test suite. */
export async function startWorker(
  endpoint: string,
  texts: string[] = [],
  key = "",
  file = "worker.py",
): Promise<() => Promise<void>> {
  const python = execFileSync(join(REPOSITORY, "tests/sdk/python/venv.sh"), { encoding: "utf8" }).trim();
  const folder = mkdtempSync(join(tmpdir(), "longhaul-texts-"));
  const list = join(folder, "texts.json");
  writeFileSync(list, JSON.stringify(texts));
  const program = fileURLToPath(new URL(`../real/${file}`, import.meta.url));
  const worker = spawn(python, [program, endpoint, list], {
    stdio: ["pipe", "pipe", "pipe"],
    env: { ...process.env, LONGHAUL_KEY: key },
  });
  await until(worker, (text) => text.includes("ready"));
  rmSync(folder, { recursive: true });
  return () => end(worker);
}

/** Collects the output of a process until `enough` returns true for it. */
function until(process: ChildProcess, enough: (text: string) => boolean): Promise<string> {
  return new Promise((resolve, reject) => {
    let text = "";
    const hear = (chunk: Buffer) => {
      text += chunk;
      if (enough(text)) resolve(text);
    };
    process.stdout!.on("data", hear);
    process.stderr!.on("data", hear);
    process.on("error", reject);
    process.on("exit", (code) => reject(new Error(`the process ended with code ${code}:\n${text}`)));
  });
}

function end(process: ChildProcess): Promise<void> {
  return new Promise((resolve) => {
    if (process.exitCode !== null || process.signalCode !== null) return resolve();
    process.removeAllListeners("exit");
    process.on("exit", () => resolve());
    process.kill("SIGTERM");
  });
}
