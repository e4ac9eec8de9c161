// Tests that need no cluster: against servers that misbehave, and of parts that use no network.
import assert from "node:assert/strict";
import { once } from "node:events";
import * as fs from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";

import { Client } from "tandem-actors";
import { toDisk } from "tandem-actors/disk";

import { all, eventually } from "./helpers.js";

const internal = (name) => import(new URL(name, import.meta.resolve("tandem-actors")));
const { FrameParser } = await internal("frames.js");
const { pack } = await internal("tar.js");
const { matches } = await internal("programs.js");

/** Returns a client of a server that gives these answers in turn, and the requests that the server gets. */
async function serving(t, answers, options) {
  const requests = [];
  const server = createServer((request, response) => answers[requests.push(request) - 1](response));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return { client: new Client({ url: `http://127.0.0.1:${server.address().port}/base`, ...options }), requests };
}

const lines = (...frames) => (response) => response.writeHead(200, { "Content-Type": "application/x-ndjson" })
  .end(frames.map((frame) => JSON.stringify(frame) + "\n").join(""));
const problem = (body) => (response) =>
  response.writeHead(body.status, { "Content-Type": "application/problem+json" }).end(JSON.stringify(body));
const success = lines({ type: "end", outcome: "ok", result: 7 });

describe("retries", () => {
  test("what has not begun is repeated, whether a status or the last frame says so", async (t) => {
    const refusals = [
      problem({ status: 429, code: "busy" }),
      lines({ type: "heartbeat" }, { type: "end", problem: { status: 503, code: "stopping", begun: false } }),
    ];
    const { client, requests } = await serving(t, [...refusals, success]);
    assert.equal(await client.call(["a/b", "c d"]), 7);
    assert.deepEqual(requests.map(({ url }) => url), Array(3).fill("/base/v1/actors/a%2Fb/c%20d"));
  });

  for (const [what, answer] of Object.entries({
    "a gateway that stops": problem({ status: 503, code: "stopping" }),
    "a lost link": problem({ status: 502, code: "link-lost" }),
    "a connection that breaks": (response) => response.destroy(),
    "an answer without an end": lines({ type: "heartbeat" }),
    "the error page of a proxy": (response) => response.writeHead(503).end("<html>"),
  })) {
    test(`nothing is repeated after ${what}`, async (t) => {
      const { client } = await serving(t, [answer, success]);
      await assert.rejects(client.call("a/b"), { name: "ConnectionLost", begun: true });
    });
  }

  test("input of which a part has arrived is not repeated", async (t) => {
    const started = (response) => response.writeHead(200, { "Content-Type": "application/x-ndjson" })
      .write('{"type":"started","context":"abcdef"}\n');
    const busy = problem({ status: 429, code: "busy", begun: true });
    const gone = problem({ status: 404, code: "context-not-found" });
    const { client, requests } = await serving(t, [started, busy, gone]);
    await assert.rejects(async () => all(await client.stream("a/b", null, { input: [1] })), { begun: true });
    assert.deepEqual(requests.map(({ method }) => method), ["POST", "POST", "DELETE"]);
  });

  test("retries end with their time, the timeout or the signal", async (t) => {
    const stop = new AbortController();
    const busy = problem({ status: 429, code: "busy", begun: false });
    await assert.rejects((await serving(t, [busy], { retry: 0 })).client.call("a/b"), { name: "Unavailable" });
    const { client } = await serving(t, Array(100).fill(busy));
    await assert.rejects(client.call("a/b", null, { timeout: 1 }), { name: "Timeout" });
    const aborting = await serving(t, [(response) => stop.abort(busy(response) && "enough")]);
    await assert.rejects(aborting.client.call("a/b", null, { signal: stop.signal }), (error) => error === "enough");
    await assert.rejects(aborting.client.call("a/b", null, { signal: stop.signal }), (error) => error === "enough");
    assert.equal(aborting.requests.length, 1);
  });

  test("a silent gateway counts as lost", async (t) => {
    const { client } = await serving(t, [(response) => {
      response.writeHead(200, { "Content-Type": "application/x-ndjson" }).write('{"type":"started"}\n');
    }]);
    t.mock.timers.enable({ apis: ["setTimeout"] });
    const job = await client.stream("a/b");
    let failure;
    for (job.result().catch((error) => (failure = error)); !failure; await new Promise(setImmediate)) {
      t.mock.timers.tick(1000);
    }
    assert.match(failure.message, /silent for 30 s/);
  });
});

test("work that its input cannot reach is canceled", async (t) => {
  let stream;
  const started = (response) => (stream = response.writeHead(200, { "Content-Type": "application/x-ndjson" }))
    .write('{"type":"started","context":"abcdef"}\n');
  const canceled = (response) => {
    response.end("{}");
    stream.end(JSON.stringify({ type: "end", problem: { status: 409, code: "canceled" } }) + "\n");
  };
  const unknown = problem({ status: 404, code: "context-not-found" });
  const { client, requests } = await serving(t, [started, unknown, canceled]);
  await assert.rejects(async () => all(await client.stream("a/b", null, { input: [1] })), { name: "Canceled" });
  assert.match(requests[2].url, /abcdef\?reason=.*input/);
});

test("cancel waits for work that is still ending", async (t) => {
  const ending = (response) => response.writeHead(202).end('{"ending":true}');
  const { client, requests } = await serving(t, [ending, ending, problem({ status: 404 })]);
  await client.cancel("abcdef");
  assert.deepEqual(requests.map(({ url }) => url), Array(3).fill("/base/v1/runs/abcdef"));
});

test("a file that was not asked for is refused", async (t) => {
  const archive = await all(pack([{ path: ".profile", kind: "file", mode: 0o644, modified: 0, size: 0, data: [] }]));
  const files = { type: "files", bytes: Buffer.concat(archive).toString("base64") };
  const { client } = await serving(t, [lines({ type: "started" }, files, { type: "end", exit: { status: 0 } })]);
  await assert.rejects(client.exec("a", [], { fetch: ["*.gz"] }), /not asked for/);
});

test("a program passes on its baggage, and finds its token in a file of PowerShell", async (t) => {
  const [root, env] = [fs.mkdtempSync(join(tmpdir(), "tandem-")), process.env];
  t.after(() => fs.rmSync(root, { recursive: true }));
  t.after(() => (process.env = env));
  process.env = { BAGGAGE: "user=bob", TANDEM_TOKEN_FILE: join(root, "token") };
  fs.writeFileSync(join(root, "token"), "\ufeff# mine\r\nobserve,call secret expires=2099-01-31\r\n", "utf16le");
  const { client, requests } = await serving(t, [success]);
  await client.call("a/b");
  assert.deepEqual([requests[0].headers.baggage, requests[0].headers.authorization], ["user=bob", "Bearer secret"]);
});

test("an older gateway answers bytes without frames", async (t) => {
  const headers = { "Content-Type": "application/octet-stream", "X-Tandem-Context": "abcdef" };
  const { client } = await serving(t, [(response) => response.writeHead(200, headers).end("a")]);
  assert.deepEqual(await client.call("a/b", Uint8Array.of(1)), Uint8Array.of(97));
});

test("an abort ends a loop over values that have already arrived", async (t) => {
  const { client } = await serving(t, [lines({ type: "started" }, { type: "value" }, { type: "end" })]);
  const stop = new AbortController();
  const job = await client.stream("a/b", null, { signal: stop.signal });
  await job.result();
  stop.abort();
  await assert.rejects(all(job), { name: "AbortError" });
});

test("a gap in the output of a run is an error that says where to go on", async (t) => {
  const { client } = await serving(t, [lines({ type: "started" }, { type: "gap", seq: 9 })], { retry: 0 });
  await assert.rejects(async () => all(await client.attach("abcdef")), { name: "OutputLost", after: 9 });
});

test("mistakes of the caller are named before anything is sent", async (t) => {
  const { client, requests } = await serving(t, []);
  assert.throws(() => new Client("http://localhost"), /new Client\({ url }\)/);
  assert.throws(() => new Client({ url: "nats://localhost" }), /like http/);
  assert.throws(() => new Client({ url: "http://me:secret@localhost" }), (error) => !error.message.includes("secret"));
  await assert.rejects(client.call("echo"), /not like "actor\/endpoint"/);
  await assert.rejects(client.call("a/b", 1, { timeout: "5s" }), /number of milliseconds/);
  await assert.rejects(client.call("a/b", new ReadableStream()), /option input/);
  await assert.rejects(client.call("a/b", { file: new Blob([]) }), /pass it as input/);
  await assert.rejects(client.exec("a", "-l"), /array of strings/);
  await assert.rejects(client.exec("a", [], { send: ["path"] }), /fromDisk/);
  await assert.rejects(all(client.map("a/b", [1], { concurrency: 0 })), /at least 1/);
  assert.equal(requests.length, 0);
});

test("frames are the same wherever the answer is cut", () => {
  const answer = Buffer.from('{"type":"x","value":"é"}\n{"type":"stdout","size":3}\n\n{\n{"type":"end","size":0}\n');
  for (let at = 0; at <= answer.length; at++) {
    const parser = new FrameParser();
    const frames = [...parser.push(answer.subarray(0, at)), ...parser.push(answer.subarray(at))];
    const values = frames.map((each) => each.value ?? each.result);
    assert.deepEqual(values, ["é", Uint8Array.of(10, 123, 10), Uint8Array.of()]);
  }
});

describe("map", () => {
  const client = new Client({ url: "http://127.0.0.1" }); // These functions send nothing.

  test("it bounds the jobs that run, and the inputs that it reads behind a slow one", async () => {
    let [running, most, read] = [0, 0, 0];
    let release;
    function* inputs() {
      for (;;) yield read++;
    }
    const results = client.map(async (n) => {
      most = Math.max(most, ++running);
      await new Promise(n === 0 ? (resolve) => (release = resolve) : setImmediate);
      running--;
      return n;
    }, inputs(), { concurrency: 3 });
    const first = results.next();
    await eventually(() => read === 48 && running === 1);
    release();
    assert.deepEqual([(await first).value, (await results.next()).value, most], [0, 1, 3]);
    await results.return();
    assert.equal(running, 0);
  });

  test("it can yield errors, and results as they come", async () => {
    let release;
    const work = (n) => (n ? Promise.reject(new Error("one")) : new Promise((resolve) => (release = resolve)));
    const results = client.map(work, [0, 1], { ordered: false, returnErrors: true });
    assert.equal((await results.next()).value.message, "one");
    release("zero");
    assert.deepEqual(await all(results), ["zero"]);
  });
});

test("patterns match as in a pool", () => {
  const path = "out/a-1 (é).txt";
  for (const pattern of [".", "**/*.txt", "**/out/**", "./out/", "*/*.txt", "o?t/[a-c][^x]1 (é).txt", "out/a\\-*"]) {
    assert.ok(matches(pattern, path), pattern);
  }
  for (const pattern of ["*.txt", "**/*.md", "[", "ou", "out/[b-c]*", "out/\\*", "o.t", path + "/*"]) {
    assert.ok(!matches(pattern, path), pattern);
  }
});

test("toDisk writes nothing outside of its directory", async (t) => {
  const root = fs.mkdtempSync(join(tmpdir(), "tandem-"));
  t.after(() => fs.rmSync(root, { recursive: true }));
  const into = toDisk(join(root, "into"));
  const file = (path) => ({ path, kind: "file", mode: 0o644, modified: 0, data: [Buffer.from("new")] });
  const link = (path, target) => ({ ...file(path), kind: "link", target });
  fs.writeFileSync(join(root, "mine"), "old");
  await into([link("a/up", "..")]);
  fs.symlinkSync("..", join(root, "into/out"));
  fs.symlinkSync("../mine", join(root, "into/alias"));
  for (const entry of [
    file("../mine"), file(join(root, "mine")), file("out/mine"), link("l", ".."), link("l", root), link("l", "a/up/.."),
    file("."),
  ]) {
    await assert.rejects(into([entry]), /refused/);
  }
  await into([file("alias")]);
  assert.equal(fs.readFileSync(join(root, "mine"), "utf8"), "old");
  assert.deepEqual(fs.readdirSync(root).sort(), ["into", "mine"]);
});
