import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { HOSTILE } from "../../test/fake/hostile";
import { command, inputOptions, quote } from "./cli";
import { HIDDEN } from "./phrase";

test("options that are not set are left out", () => {
  expect(
    command("instance terminate", ["order-1"], {
      hub: "default",
      reason: "",
      recursive: true,
      tag: ["a=1", "b=2"],
      force: false,
    }),
  ).toBe("longhaul instance terminate order-1 --hub=default --recursive --tag=a=1 --tag=b=2");
});

test("an id that looks like an option stays an id", () => {
  expect(command("instance purge", ["--yes"], { hub: "a b" })).toBe("longhaul instance purge --hub='a b' -- --yes");
  expect(command("instance why", ["-"], { hub: "-h" })).toBe("longhaul instance why --hub=-h -- -");
});

test("a command has no keystrokes for the terminal, and JSON keeps its meaning", () => {
  expect(quote("a\u0003\nreboot\u009b")).toBe(String.raw`$'a\003\012reboot\302\233'`);
  expect(command("x", [], inputOptions('{\n\t"a": "b\\n"\n}'))).toBe(`longhaul x --input='{  "a": "b\\n" }'`);
});

test("a shell reads every printable text unchanged", () => {
  const words = [...HOSTILE, "it's", "$HOME `id` $(id)", "", "*", "~"].filter((it) => it.search(HIDDEN) < 0);
  const out = execFileSync("sh", ["-c", `printf '%s\\0' ${words.map(quote).join(" ")}`], { encoding: "utf8" });
  expect(out.split("\0").slice(0, -1)).toEqual(words);
});

test("a shell reads hidden characters from their escapes", () => {
  const words = [...HOSTILE, "it's \\n\n\u001b1\u202e"];
  const line = `printf '%s\\0' ${words.map(quote).join(" ")}`;
  expect(line.search(HIDDEN)).toBe(-1);
  expect(execFileSync("bash", ["-c", line], { encoding: "utf8" }).split("\0").slice(0, -1)).toEqual(words);
});

test("text that is not JSON needs --raw", () => {
  expect(command("x", [], inputOptions('{"a":1}'))).toBe(`longhaul x --input='{"a":1}'`);
  expect(command("x", [], inputOptions("hello"))).toBe("longhaul x --input=hello --raw");
  expect(command("x", [], inputOptions(""))).toBe("longhaul x");
});
