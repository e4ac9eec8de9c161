// Fetching never destroys. Most tests use the cluster that e2e/typescript_test.go starts.
import assert from "node:assert/strict";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterEach, beforeEach, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Client, FetchConflict, NotFound } from "tandem-actors";
import { fromDisk, toDisk } from "tandem-actors/disk";

import { readCases, shell, words } from "./cases.js";
import { all } from "./helpers.js";
import { lines, serving } from "./mock.js";

const client = new Client();
const sh = (script, options) => client.exec("sh", [script], { into: toDisk("."), ...options });

process.umask(0o022);

let top;
beforeEach(() => {
  top = fs.mkdtempSync(join(tmpdir(), "tandem-"));
  const here = join(top, "here");
  fs.mkdirSync(here);
  process.chdir(here);
});
afterEach(() => {
  process.chdir(tmpdir());
  fs.rmSync(top, { recursive: true });
});

function write(files) {
  for (const [name, text] of Object.entries(files)) {
    fs.mkdirSync(dirname(name), { recursive: true });
    fs.writeFileSync(name, text);
  }
}

function filesBelow(directory) {
  return fs.readdirSync(directory, { withFileTypes: true }).flatMap((each) => {
    const path = join(directory, each.name);
    if (each.isDirectory()) return filesBelow(path);
    if (each.isSymbolicLink()) return `${path}->${fs.readlinkSync(path)}`;
    return each.isFile() ? `${path}=${fs.readFileSync(path, "utf8").trim()}` : [];
  });
}

/** Describes the files and links here, as the field files of a case does. */
const tree = () => filesBelow(".").map((text) => text.replace(/\.tandem-[0-9a-f]{8}\b/, "~")).sort().join(" ");

/** Calls change after the files were sent, and before the script. */
function meanwhile(change, script, options) {
  let stderr;
  const begun = new Promise((resolve) => (stderr = resolve));
  async function* input() {
    yield "\n";
    await begun;
    await sleep(20); // The clock of a file system moves in steps.
    await change();
  }
  return sh(`echo >&2; cat >/dev/null; ${script}`, { input: input(), stderr, ...options });
}

/** Is like fromDisk, but DIR/. stands for what is in DIR. */
async function* entriesOf(paths) {
  for (const path of paths) {
    const start = path.endsWith("/.") ? path.length - 1 : 0;
    for await (const entry of fromDisk(path)) {
      if (entry.path.length > start) yield { ...entry, path: entry.path.slice(start) };
    }
  }
}

async function fetchCase(t, c) {
  const options = { fetch: words(c.fetch), into: toDisk(c.into) };
  if (c.send) options.send = entriesOf(words(c.send));
  if (!c.archive) return meanwhile(() => shell(c.meanwhile), `set -e; umask 022; ${c.job}`, options);
  const files = { type: "files", bytes: shell(`mkdir ../pool; cd ../pool; ${c.archive}`).toString("base64") };
  const pool = await serving(t, [lines({ type: "started" }, files, { type: "end", exit: { status: 0 } })]);
  return pool.client.exec("a", [], options);
}

function outcomeOf(error) {
  if (error instanceof FetchConflict) return "conflict";
  if (error instanceof NotFound && error.code === "fetch") return "missing";
  if (/^refused |is no file, directory or symbolic link/.test(error.message)) return "refused";
  throw error;
}

for (const c of readCases("fetch.txt")) {
  test(c.name, async (t) => {
    let success = "ok";
    t.mock.method(process, "emitWarning", (text) => /which was not fetched/.test(text) && (success = "warning"));
    shell(c.before);
    for (let i = 0; i < Number(c.times); i++) assert.equal(await fetchCase(t, c).then(() => success, outcomeOf), c.outcome);
    assert.equal(tree(), c.files);
    shell(c.check);
  });
}

test("an untouched file is a result unless it goes from disk to disk", async () => {
  write({ a: "old" });
  const { files } = await sh(":", { send: fromDisk("."), fetch: ["a"], into: undefined });
  assert.equal(await files.get("a").text(), "old");
  await sh(":", { send: [new File(["b"], "blob")], fetch: ["*"] });
  assert.equal(tree(), "a=old blob=b");
});

test("the rules hold for entries that a function of the user has copied", async () => {
  async function* copied(entries) {
    for await (const entry of entries) yield { ...entry };
  }
  write({ "src/a": "old" });
  async function* renamed() {
    for await (const entry of fromDisk("src/a")) yield { ...entry, path: "a" };
  }
  const options = { send: renamed(), fetch: ["a"], into: (entries) => toDisk("src")(copied(entries)) };
  await meanwhile(() => fs.rmSync("src/a"), ":", options);
  assert.equal(tree(), "");
});

test("toDisk behind a function of the user sees that its directory was moved here", async () => {
  write({ "n/a": "mine" });
  const options = { fetch: ["."], into: (entries) => toDisk("o")(entries) };
  await assert.rejects(meanwhile(() => fs.renameSync("n", "o"), "echo job >a", options), FetchConflict);
});

test("a conflict says where the results are, after the output is whole", async () => {
  write({ file: "mine" });
  const script = "mkdir file; touch a file/a file/b; ln -s none link; exit 3";
  let isClosed = false;
  const stdout = new WritableStream({ close: () => void (isClosed = true) });
  const options = { fetch: ["*"], check: false, stdout };
  const error = await meanwhile(() => write({ a: "edit" }), script, options).catch((caught) => caught);
  assert.ok(error instanceof FetchConflict, error);
  assert.deepEqual([error.completed.status, [...error.conflicts.keys()], isClosed], [3, ["a", "file"], true]);
  assert.ok(error.message.includes(`local a, and wrote the result to ${error.conflicts.get("a")}`));
  assert.match(error.message, /link is a link to none/);
});

test("two calls that fetch to one path keep both results", async () => {
  const options = { fetch: ["out"] };
  const later = meanwhile(() => sh("printf 1 > out", options), "printf 2 > out; exit 1", options);
  await assert.rejects(later, (error) => error instanceof FetchConflict && error.cause.status === 1);
  assert.equal(tree(), "out=1 out~=2");
  await sh("printf 3 > out", options);
  assert.equal(tree(), "out=3 out~=2");
});

/** Fetches the file out with that text, without a job. */
async function* result(text, before = () => {}) {
  await sleep(100);
  before();
  yield { path: "out", kind: "file", mode: 0o644, modified: 0, size: text.length, data: [Buffer.from(text)] };
}

test("no call writes between the look and the rename of another", async () => {
  const texts = [..."12345678"];
  await Promise.allSettled(texts.map((text) => toDisk(".")(result(text))));
  assert.deepEqual(fs.readdirSync(".").map((name) => fs.readFileSync(name, "utf8")).sort(), texts);
});

for (const hours of [-1, 1]) {
  test(`the clock of the file system may be ${hours} h off`, async (t) => {
    const { now } = Date;
    let jump = 0; // The call begins so long after, or before, the local file is written.
    t.mock.method(Date, "now", () => now() + hours * 3600_000 + jump);
    write({ out: "old" });
    jump = 60_000;
    await toDisk(".")(result("1", () => (jump = 0)));
    jump = -60_000;
    await assert.rejects(toDisk(".")(result("2", () => (jump = 0))), FetchConflict);
  });
}

test("entries that no directory can have are refused", async () => {
  const file = (path) => ({ path, kind: "file", mode: 0o644, modified: 0, data: [] });
  const link = (path, target) => ({ ...file(path), kind: "link", target });
  for (const entries of [[link("a/up", ".."), link("a/up/b", "../outside")], [file(".")]]) {
    await assert.rejects(toDisk("into")(entries), /refused/);
  }
  assert.equal(tree(), "");
});

test("temporary files are sent only if they are named", async () => {
  write({ "a/b": "", "a/.tandem-part-1": "" });
  const names = async (path) => (await all(fromDisk(path))).map((entry) => entry.path);
  assert.deepEqual([await names("a"), await names("a/.tandem-part-1")], [["a", "a/b"], ["a/.tandem-part-1"]]);
  await assert.rejects(names(".tandem-part-2"), { code: "ENOENT" });
});
