// Fetching never destroys. Most tests use the cluster that e2e/typescript_test.go starts.
import assert from "node:assert/strict";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterEach, beforeEach, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Client, FetchConflict } from "tandem-actors";
import { fromDisk, toDisk } from "tandem-actors/disk";

import { all } from "./helpers.js";

const { decide } = await import(new URL("decide.js", import.meta.resolve("tandem-actors")));

const client = new Client();
const sh = (script, options) => client.exec("sh", [script], { into: toDisk("."), ...options });

beforeEach(() => process.chdir(fs.mkdtempSync(join(tmpdir(), "tandem-"))));
afterEach(() => {
  const directory = process.cwd();
  process.chdir(tmpdir());
  fs.rmSync(directory, { recursive: true });
});

function write(files) {
  for (const [name, text] of Object.entries(files)) {
    fs.mkdirSync(dirname(name), { recursive: true });
    fs.writeFileSync(name, text);
  }
}

/** Returns the files and links here. The digits in the name of a conflict's result become a question mark. */
function tree(directory = ".") {
  return Object.assign({}, ...fs.readdirSync(directory, { withFileTypes: true }).map((each) => {
    const path = join(directory, each.name);
    if (each.isDirectory()) return tree(path);
    const text = each.isFile() ? fs.readFileSync(path, "utf8") : `-> ${fs.readlinkSync(path)}`;
    return { [path.replace(/\.tandem-[0-9a-f]{8}\b/, "?")]: text };
  }));
}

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

test("decide", () => {
  const none = undefined;
  for (const row of [
    ["a", "a", "a", "FromHere", "skip"],
    ["a", "a", "edit", "FromHere Newer", "skip"],
    ["a", "a", none, "FromHere Copy", "skip"],
    ["a", "a", "a", "FromHere Touched", "touch"],
    ["a", "a", "edit", "FromHere Touched", "skip"],
    ["a", "a", none, "FromHere Touched", "write"],
    ["a", "a", none, "", "skip"],
    ["a", "a", "old", "Touched", "write"],
    ["a", "a", none, "Touched", "write"],
    ["a", "a", "edit", "Touched Newer", "skip"],
    ["a", "a", none, "Copy", "write"],
    ["a", "a", "old", "Copy", "write"],
    ["a", "a", "edit", "Copy Newer", "skip"],
    ["a", "a", "old", "Copy Broken", "keep both"],
    ["b", "a", "a", "FromHere Newer", "write"],
    ["b", "a", "edit", "FromHere", "keep both"],
    ["b", "a", "b", "FromHere Newer", "write"],
    ["b", "a", none, "FromHere", "write"],
    ["b", "a", "old", "", "write"],
    ["b", "a", "a", "Newer", "keep both"],
    ["b", none, "old", "", "write"],
    ["b", none, "edit", "Copy Newer", "keep both"],
    ["b", none, "b", "Newer", "write"],
    ["b", none, "directory", "", "keep both"],
    ["b", none, "old", "Broken", "keep both"],
    ["b", "a", "a", "FromHere Broken", "keep both"],
    ["b", none, "b", "Broken", "write"],
    ["b", none, none, "Broken", "write"],
  ]) {
    const [fetched, sent, local, flags, action] = row;
    const facts = Object.fromEntries(flags.split(" ").map((flag) => [`is${flag}`, true]));
    assert.equal(decide({ fetched, sent, local, ...facts }), action, String(row));
  }
});

test("what the job has not touched stays as it is here", async () => {
  write({ "a.go": "old", "b.go": "old", "gone/c.go": "old", "d.go": "old" });
  const { ino } = fs.statSync("d.go");
  const change = () => {
    write({ "b.go": "edit" });
    fs.rmSync("gone", { recursive: true });
  };
  await meanwhile(change, "printf new > a.go", { send: fromDisk("."), fetch: ["**/*.go", "gone", "b.go"] });
  assert.deepEqual(tree(), { "a.go": "new", "b.go": "edit", "d.go": "old" });
  assert.ok(!fs.existsSync("gone"));
  assert.equal(fs.statSync("d.go").ino, ino);
  const { files } = await sh(":", { send: fromDisk("."), fetch: ["d.go"], into: undefined });
  assert.equal(await files.get("d.go").text(), "old");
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
  assert.deepEqual(tree(), {});
});

test("a new mode or time is applied", async () => {
  write({ run: "", stamp: "", edited: "" });
  const script = "chmod u+x run edited; touch -t 200106150000 stamp";
  await meanwhile(() => write({ edited: "edit" }), script, { send: fromDisk("."), fetch: ["."] });
  assert.deepEqual(fs.readdirSync(".").filter((name) => fs.statSync(name).mode & 0o100), ["run"]);
  assert.deepEqual(fs.readdirSync(".").filter((name) => fs.statSync(name).mtimeMs < 1e12), ["stamp"]);
});

/** Writes files into src, and returns their entries as if src were the job's directory. */
async function fromElsewhere(files) {
  for (const [name, text] of Object.entries(files)) write({ [`src/${name}`]: text });
  for (const name of Object.keys(files)) fs.utimesSync(`src/${name}`, 1e9, 1e9);
  return (await all(fromDisk("src"))).slice(1).map((entry) => ({ ...entry, path: entry.path.slice("src/".length) }));
}

/** Is like tree, without src. */
const outsideSrc = () => Object.fromEntries(Object.entries(tree()).filter(([name]) => !name.startsWith("src/")));

test("an untouched file is copied to another directory", async () => {
  write({ "out/a": "old", "out/b": "old" });
  const options = { send: await fromElsewhere({ a: "a", b: "b", c: "c" }), fetch: [".", "[a]"] };
  await sh(":", options);
  await meanwhile(() => write({ "out/b": "edit" }), ":", { ...options, into: toDisk("out") });
  assert.deepEqual(outsideSrc(), { "out/a": "a", "out/b": "edit", "out/c": "c" });
});

test("an untouched file is copied if a pattern names it", async () => {
  const send = await fromElsewhere({ "a": "a", "b": "b", "d/c": "c", "e*": "e" });
  await sh(":", { send, fetch: ["./a", "b*", "d/", "e\\*"] });
  assert.deepEqual(outsideSrc(), { "a": "a", "d/c": "c", "e*": "e" });
});

test("a file that the job has written with the same bytes is a result", async () => {
  write({ gone: "g", v1: "v" });
  fs.symlinkSync("v1", "latest");
  const send = [...(await fromElsewhere({ z: "z\n" })), ...(await all(fromDisk("gone", "latest"))), new File(["b"], "blob")];
  await meanwhile(() => fs.rmSync("gone"), "sort -o z z; touch gone latest", { send, fetch: ["*"] });
  assert.deepEqual(outsideSrc(), { z: "z\n", gone: "g", v1: "v", latest: "v", blob: "b" });
});

test("a time that was rounded down is unchanged", async () => {
  const script = "export TZ=UTC; touch -t 200109090146.38 rounded; touch -t 200109090146.36 older";
  await sh(script, { send: await fromElsewhere({ rounded: "", older: "" }), fetch: ["."] });
  assert.deepEqual(outsideSrc(), { older: "" });
});

for (const [into, below] of [[".", "o/"], ["o", ""]]) {
  test(`a directory that is moved into place keeps its files, with toDisk("${into}")`, async () => {
    write({ "n/b": "mine", "n/d/c": "mine", "n/same": "new" });
    const script = `mkdir -p ${below}A ${below}d; for f in a b d/c same; do printf new > ${below}$f; done`;
    await assert.rejects(meanwhile(() => fs.renameSync("n", "o"), script, { fetch: ["."], into: toDisk(into) }), FetchConflict);
    assert.deepEqual(tree(), { "o/b": "mine", "o/d/c": "mine", "o/a": "new", "o/b?": "new", "o/d/c?": "new", "o/same": "new" });
  });
}

test("a directory that was moved earlier, or has new files, is no conflict", async () => {
  write({ "n/a": "old", "p/a": "old" });
  await sleep(20);
  fs.renameSync("n", "o");
  const other = () => sh("mkdir p q; printf new > p/b; printf new > q/a", { fetch: ["."] });
  await meanwhile(other, "mkdir o p q; for f in o/a p/a q/a q/b; do printf new > $f; done", { fetch: ["."] });
  assert.deepEqual(tree(), { "o/a": "new", "p/a": "new", "p/b": "new", "q/a": "new", "q/b": "new" });
});

test("a link that was sent as a file is no conflict", async () => {
  write({ v1: "old" });
  fs.symlinkSync("v1", "latest");
  await sh(":", { send: fromDisk("latest"), fetch: ["latest"] });
  assert.deepEqual(tree(), { v1: "old", latest: "-> v1" });
  await sh("printf new > latest", { send: fromDisk("latest"), fetch: ["latest"] });
  assert.deepEqual(tree(), { v1: "old", latest: "new" });
});

test("a conflict keeps both, and fails after the output is whole", async () => {
  const long = "é".repeat(127);
  write({ "sent": "old", "other": "old", "z": "old", "dir/a": "mine", "file": "mine" });
  const script = `mkdir file; for f in sent other same z dir file/a ${long}; do printf new > $f; done; exit 3`;
  const edits = { sent: "odd", other: "edit", same: "new", [long]: "edit" };
  let isClosed = false;
  const stdout = new WritableStream({ close: () => void (isClosed = true) });
  const options = { send: fromDisk("sent"), fetch: ["."], check: false, stdout };
  const error = await meanwhile(() => write(edits), script, options).catch((caught) => caught);
  assert.ok(error instanceof FetchConflict, error);
  const results = ["sent?", "other?", "z", "dir?", "file?/a", "é".repeat(119) + "?"].map((name) => [name, "new"]);
  assert.deepEqual(tree(), { ...edits, "dir/a": "mine", "file": "mine", ...Object.fromEntries(results) });
  assert.deepEqual([error.completed.status, error.conflicts.size, isClosed], [3, 5, true]);
  assert.ok(error.message.includes(`local sent, and wrote the result to ${error.conflicts.get("sent")}`));
});

test("two calls that fetch to one path keep both results", async () => {
  const options = { fetch: ["out"] };
  const later = meanwhile(() => sh("printf 1 > out", options), "printf 2 > out; exit 1", options);
  await assert.rejects(later, (error) => error instanceof FetchConflict && error.cause.status === 1);
  assert.deepEqual(tree(), { "out": "1", "out?": "2" });
  await sh("printf 3 > out", options);
  assert.equal(tree().out, "3");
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

test("a link to a file that is not fetched brings the content", async () => {
  write({ latest: "yesterday" });
  await sh("printf today > epoch; ln -s epoch latest", { fetch: ["latest"] });
  assert.deepEqual(tree(), { latest: "today" });
});

test("links are placed after their targets", async () => {
  write({ a: "old", b: "old", c: "old", sent: "sent" });
  const script = "mkdir z; printf new > z/f; ln -s b a; ln -s y/f b; ln -s z y; ln -s sent c";
  await sh(script, { send: fromDisk("sent"), fetch: ["[abcyz]"] });
  assert.deepEqual(tree(), { "a": "-> b", "b": "-> y/f", "c": "-> sent", "y": "-> z", "z/f": "new", "sent": "sent" });
});

test("a link that leads to no file of the job replaces nothing", async () => {
  write({ a: "mine", b: "mine", c: "mine", loop: "mine", unrelated: "mine", elsewhere: "mine" });
  fs.symlinkSync("c", "back");
  fs.symlinkSync("a", "d");
  write({ e: "mine" });
  fs.linkSync("e", "twin"); // Two names of one file, as "e" and "E" are on some file systems.
  const links = Object.entries({ a: "unrelated", b: "elsewhere", c: "back", d: "none", e: "twin", loop: "loop" });
  const script = links.map(([name, target]) => `ln -s ${target} ${name}; `).join("") + "ln -s none new";
  const [before, fetch] = [tree(), [...links.map(([name]) => name), "new"]];
  const send = [new File([], "elsewhere"), ...(await all(fromDisk("back", "twin")))];
  await assert.rejects(sh(script, { send, fetch }), { name: "FetchConflict", message: /new is a link to none/ });
  const beside = Object.fromEntries(links.map(([name, target]) => [`${name}?`, `-> ${target}`]));
  assert.deepEqual(tree(), { ...before, ...beside, new: "-> none" });
});

for (const [pattern, link] of [["l", "l"], ["*", "l"], ["d/*", "d/l"]]) {
  test(`a new link to nothing fails if ${pattern} asks for itself`, async (t) => {
    const warn = t.mock.method(process, "emitWarning", () => {});
    const [script, message] = [`mkdir d; ln -s none ${link}`, `${link} is a link to none, which was not fetched`];
    await assert.rejects(sh(script, { fetch: [pattern], check: false }), { name: "FetchConflict", message: RegExp(message) });
    await assert.rejects(sh(script, { fetch: [pattern] }), FetchConflict, "also when the link is there already");
    await sh(script, { fetch: [pattern, dirname(link)], into: toDisk("whole") });
    assert.deepEqual(warn.mock.calls.map((call) => call.arguments), [[`whole/${message}`]]);
  });
}

test("temporary files are sent only if they are named", async () => {
  write({ "a/b": "", "a/.tandem-part-1": "" });
  const names = async (path) => (await all(fromDisk(path))).map((entry) => entry.path);
  assert.deepEqual([await names("a"), await names("a/.tandem-part-1")], [["a", "a/b"], ["a/.tandem-part-1"]]);
  await assert.rejects(names(".tandem-part-2"), { code: "ENOENT" });
});
