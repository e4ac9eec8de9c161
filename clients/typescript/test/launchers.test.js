// A worker under the real tsx and npm, and as bundles of the real esbuild. These tests need no cluster.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import { Socket } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { connect } from "./frames.js";

const tools = process.env.NODE_PATH;
const skip = (process.platform !== "linux" || !fs.existsSync(`${tools}/tsx`)) && "needs Linux, and tsx from .ci/typescript in $NODE_PATH";
const source = fileURLToPath(new URL("launched.mts", import.meta.url));

/** Returns the ends of a real pipe, as a node uses. The pipes of spawn are sockets. */
function pipe(dir) {
  const path = join(dir, "pipe");
  execFileSync("mkfifo", [path]);
  const ends = { read: fs.openSync(path, fs.constants.O_RDONLY | fs.constants.O_NONBLOCK), write: fs.openSync(path, "w") };
  fs.rmSync(path);
  return ends;
}

async function check(t, cwd, [program, ...args]) {
  const [calls, answers] = [pipe(cwd), pipe(cwd)];
  const PATH = `${dirname(process.execPath)}:${process.env.PATH}`;
  const env = { ...process.env, PATH, TANDEM_WORKER: "1", npm_config_offline: "true", npm_config_update_notifier: "false" };
  const launcher = spawn(program, args, { cwd, env, stdio: ["ignore", "pipe", "inherit", calls.read, answers.write] });
  const [exit, printed] = [once(launcher, "exit"), text(launcher.stdout)];
  for (const fd of [calls.read, answers.write]) fs.closeSync(fd);
  const input = new Socket({ fd: calls.write, readable: false });
  t.after(() => input.destroy());
  const { run } = await Promise.race([connect(input, new Socket({ fd: answers.read, writable: false })), exit]);
  assert.ok(run, "it has ended without a hello");

  const { frame, clean } = await run("wait", null, 60_000);
  assert.deepEqual([frame, clean], ["canceled", true]);
  assert.equal((await run("refuse")).type, "BadRequest");
  assert.match((await run("child")).value, /^Error: another process already is this worker/m);
  await run("print", "still here");
  input.destroy();
  assert.deepEqual(await exit, [0, null]);
  assert.match(await printed, /still here/);
}

test("a worker serves, cancels, keeps its channel and ends, however it is started", { skip }, async (t) => {
  const cwd = fs.mkdtempSync(join(tmpdir(), "launchers-"));
  t.after(() => fs.rmSync(cwd, { recursive: true }));
  fs.symlinkSync(tools, join(cwd, "node_modules"));
  fs.writeFileSync(join(cwd, "package.json"), JSON.stringify({ scripts: { start: "npm run worker", worker: "node bundle.cjs" } }));
  for (const flags of [["--format=esm", "--outfile=bundle.mjs", "--minify"], ["--format=cjs", "--outfile=bundle.cjs"]]) {
    execFileSync(`${tools}/.bin/esbuild`, [source, "--bundle", "--platform=node", "--log-level=error", ...flags], { cwd });
  }
  for (const [name, command] of Object.entries({
    "an ES module bundle": ["node", "bundle.mjs"],
    "node --import tsx": ["node", "--import", "tsx", source],
    "tsx": ["node_modules/.bin/tsx", source],
    "npx tsx": ["npx", "tsx", source],
    "npm start, npm run and a CommonJS bundle": ["npm", "start"],
  })) {
    await t.test(name, (t) => check(t, cwd, command));
  }
});
