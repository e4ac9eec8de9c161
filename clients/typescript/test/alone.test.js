// Tests that need no cluster: against servers that misbehave, and of parts that use no network.
import assert from "node:assert/strict";
import * as fs from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";
import { runInNewContext } from "node:vm";

import { Client } from "tandem-actors";

import { all, eventually } from "./helpers.js";
import { internal, lines, problem, serving, started, stopClock, success } from "./mock.js";

const { FrameParser } = await internal("frames.js");

describe("a start in doubt", () => {
  const lost = (response) => response.destroy();
  const queued = (response) => response.writeHead(202, { "Content-Type": "application/json" }).end("{}");
  const noIDs = problem({ status: 422, code: "run-id", begun: false });

  test("is repeated with its id", async (t) => {
    const { client, requests } = await serving(t, [lost, noIDs, problem({ status: 502, code: "link-lost" }), queued]);
    const { runId } = await client.start("a/b", 1, { queue: true }).catch((error) => error);
    assert.match(runId, /^\w{8}-\w{4}-7\w{3}-[89ab]\w{3}-\w{12}$/);
    await client.start("a/b", 1, { queue: true, runId });
    const path = `/base/v1/actors/a/b?run=${runId}`;
    assert.deepEqual(requests.map(({ url }) => url), [`${path}&fresh=true`, path, path, path]);
  });

  test("ends at a full queue, unless it is of a batch", async (t) => {
    const full = problem({ status: 429, code: "busy", error_type: "queue_full", begun: false });
    const { client } = await serving(t, [full, lost, full, full, queued]);
    await assert.rejects(client.start("a/b", 1, { queue: true }), { name: "Unavailable", mayExist: false, message: /nothing was queued/ });
    await assert.rejects(client.start("a/b", 1, { queue: true }), { name: "ConnectionLost", mayExist: true });
    await client.start("a/b", 1, { queue: true, batch: "b" });
  });

  test("ends at queueTimeout, and names its run", async (t) => {
    const pass = stopClock(t);
    const { client } = await serving(t, [() => pass(3000).then(() => pass(250))], { queueTimeout: 3000 });
    await assert.rejects(client.start("a/b", 1, { id: "x" }), { name: "Timeout", mayExist: true, runId: "x", message: /run x may exist/ });
  });

  test("has an id only if the clock is right", async (t) => {
    const { client, requests } = await serving(t, [problem({ status: 422, code: "run-id" }), queued, queued, queued]);
    for (let i = 0; i < 3; i++) await client.start("a/b", 1, { queue: true });
    assert.deepEqual(requests.map(({ url }) => url.match(/run|fresh/g)), [["run", "fresh"], null, ["run", "fresh"], ["run"]]);
  });

  test("is not repeated without an id", async (t) => {
    const { client, requests } = await serving(t, [noIDs, lost, queued]);
    await assert.rejects(client.start("a/b", 1, { queue: true }), { name: "ConnectionLost" });
    assert.equal(requests[1].url, "/base/v1/actors/a/b");
  });
});

describe("priorities and groups", () => {
  test("are sent in headers", async (t) => {
    const { client, requests } = await serving(t, [problem({ status: 422, code: "invalid" })]);
    const options = { priority: 2, group: "a b", replace: true, atOnce: 3 };
    await assert.rejects(client.start("a/b", 1, options), { name: "BadRequest" });
    const [{ url, headers }] = requests;
    assert.equal(url.split("?run=")[0], "/base/v1/actors/a/b");
    const sent = ["queue", "priority", "group", "replace", "at-once"].map((name) => headers[`x-tandem-${name}`]);
    assert.deepEqual(sent, ["true", "2", "a%20b", "true", "3"]);
  });

  test("a run without its group is canceled", async (t) => {
    const run = (response) => response.writeHead(202, { "Content-Type": "application/json" })
      .end(JSON.stringify({ id: "abcdef", state: "queued", node: { name: "", uuid: "0".repeat(32) } }));
    const { client, requests } = await serving(t, [run, run]);
    await assert.rejects(client.start("a/b", 1, { group: "g" }), { code: "headers-lost" });
    assert.deepEqual(requests.map(({ method }) => method), ["POST", "DELETE"]);
  });

  test("wrong options send nothing", async (t) => {
    const { client } = await serving(t, []);
    for (const options of [{ group: "" }, { replace: true }, { priority: 1.5 }, { atOnce: "2" }]) {
      await assert.rejects(client.start("a/b", 1, options), TypeError);
    }
  });
});

test("the instance of an entity is sent with each attempt, and read from problems and frames", async (t) => {
  const gone = (response) => problem({ status: 409, code: "state-gone" })(response.setHeader("X-Tandem-Instance", "b"));
  const answers = [problem({ status: 429, code: "busy" }), gone, lines({ type: "end", instance: "c", result: 7 })];
  const { client, requests } = await serving(t, answers);
  const met = [];
  const onInstance = (id) => met.push(id);
  await assert.rejects(client.call("entity:a:k/b", 1, { instance: "a", onInstance }), { code: "state-gone" });
  assert.equal(await client.call("entity:a:k/b", 1, { onInstance }), 7);
  assert.deepEqual(requests.map(({ headers }) => headers["x-tandem-instance"]), ["a", "a", undefined]);
  assert.deepEqual(met, ["b", "c"]);
});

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

  test("work that must not wait is not repeated", async (t) => {
    const busy = problem({ status: 429, code: "busy", begun: false });
    const { client } = await serving(t, [busy, success], { headers: { "X-Tandem-Wait": "false" } });
    await assert.rejects(client.call("a/b"), { name: "Unavailable", code: "busy" });
  });

  test("a large argument that has lost its worker is sent once more, even without retries", async (t) => {
    const busy = problem({ status: 429, code: "busy", begun: false });
    const { client, requests } = await serving(t, [busy, busy, success], { retry: 0 });
    await assert.rejects(client.call("a/b", new Uint8Array(3 << 20)), { name: "Unavailable", code: "busy" });
    assert.deepEqual(requests.map(({ headers }) => headers["x-tandem-resend"]), ["true", undefined]);
  });

  test("input of which a part has arrived is not repeated", async (t) => {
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
    const tick = stopClock(t);
    const job = await client.stream("a/b");
    let failure;
    job.result().catch((error) => (failure = error));
    while (!failure) await tick(1000);
    assert.match(failure.message, /silent for 30 s/);
  });
});

test("work that its input cannot reach is canceled", async (t) => {
  let stream;
  const canceled = (response) => {
    response.end("{}");
    stream.end(JSON.stringify({ type: "end", problem: { status: 409, code: "canceled" } }) + "\n");
  };
  const unknown = problem({ status: 404, code: "context-not-found" });
  const { client, requests } = await serving(t, [(response) => started((stream = response)), unknown, canceled]);
  await assert.rejects(async () => all(await client.stream("a/b", null, { input: [1] })), { name: "Canceled" });
  assert.match(requests[2].url, /abcdef\?reason=.*input/);
});

test("cancel waits for work that is still ending", async (t) => {
  const ending = (response) => response.writeHead(202).end('{"ending":true}');
  const { client, requests } = await serving(t, [ending, ending, problem({ status: 404 })]);
  await client.cancel("abcdef");
  assert.deepEqual(requests.map(({ url }) => url), Array(3).fill("/base/v1/runs/abcdef"));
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

test("a token file is read again when it changes", async (t) => {
  const [root, env] = [fs.mkdtempSync(join(tmpdir(), "tandem-")), process.env];
  t.after(() => fs.rmSync(root, { recursive: true }));
  t.after(() => (process.env = env));
  process.env = { TANDEM_TOKEN_FILE: join(root, "token") };
  const { client, requests } = await serving(t, [success, success, success]);
  await assert.rejects(client.call("a/b"), { name: "Denied", begun: false });
  for (const [text, token] of [["one", "one"], ["", "one"], ["two", "two"]]) {
    fs.writeFileSync(join(root, "token"), text);
    await client.call("a/b");
    assert.equal(requests.at(-1).headers.authorization, `Bearer ${token}`);
  }
});

test("work, its input and its cancel have their own onBehalfOf", async (t) => {
  const json = (response) => response.end("{}");
  let stream;
  const canceled = (response) => json(response, stream.end('{"type":"end"}\n'));
  const exit = lines({ type: "started" }, { type: "end", exit: { status: 0 } });
  const answers = [success, success, exit, json, json, (r) => started((stream = r)), json, canceled, success];
  const { client, requests } = await serving(t, answers, { onBehalfOf: "all" });
  const bob = { onBehalfOf: "bob" };
  await client.call("a/b", null, bob);
  await all(client.map("a/b", [1], bob));
  await client.exec("a", [], bob);
  await client.start("a/b", null, bob);
  await client.cancel("abcdef", bob);
  const job = await client.stream("a/b", null, bob);
  await job.send(1);
  await job.close();
  await client.call("a/b");
  assert.deepEqual(requests.map(({ headers }) => headers["x-tandem-for"]), [...Array(8).fill("bob"), "all"]);
});

test("any text is the name of a user", async () => {
  const { userName } = await internal("user.js");
  assert.deepEqual(["Zoë 李", "a\r\nb\u200b", " \u3164"].map(userName), ["Zoë 李", "a%0D%0Ab%E2%80%8B", "%20%E3%85%A4"]);
  assert.equal(userName("é".repeat(200)), "é".repeat(90) + "~1bb91e50");
});

test("retries, batches and schedules have their own onBehalfOf", async (t) => {
  const methods = {
    retry: [], getBatch: [], pauseBatch: [], resumeBatch: [], limitBatch: [1], setBatchSize: [1], retryBatch: [],
    addSchedule: ["a/b"], pauseSchedule: [], resumeSchedule: [], runSchedule: [], removeSchedule: [],
  };
  const { client, requests } = await serving(t, Array(20).fill((response) => response.end("{}")), { onBehalfOf: "all" });
  for (const [name, args] of Object.entries(methods)) {
    await client[name]("abcdef", ...args, { onBehalfOf: name });
    assert.equal(requests.at(-1).headers["x-tandem-for"], name);
  }
});

test("a client sends every name that a gateway may take as it is, and ids too", async (t) => {
  const { url, client, requests } = await serving(t, Array(20).fill(success));
  const sent = async (each, options) => (await each.call("a/b", 1, options)) && requests.at(-1).headers["x-tandem-for"];
  const long = "x".repeat(255);
  for (const [onBehalfOf, name] of [[42, "42"], [7n, "7"], [{ toString: () => "id" }, "id"], [`${long}\t`, long], [0], [" "]]) {
    assert.equal(await sent(new Client({ url, onBehalfOf })), name);
  }
  assert.equal((await sent(new Client({ url, onBehalfOf: long + "x" }))).length, 190);
  assert.equal((await sent(client, { onBehalfOf: long })).length, 190);
  assert.deepEqual([await sent(client, { onBehalfOf: 0 }), await sent(client, { onBehalfOf: 7n })], ["0", "7"]);
});

test("map releases the lock of a stream, however that ends", async () => {
  const map = (stream) => new Client({ url: "http://127.0.0.1:1" }).map(async (value) => value, stream);
  const streamOf = (then) => new ReadableStream({ start: (source) => source.enqueue(1), pull: then });
  const streams = [(source) => source.close(), (source) => source.error(new Error("broken")), () => {}].map(streamOf);
  assert.deepEqual(await all(map(streams[0])), [1]);
  await assert.rejects(all(map(streams[1])), /broken/);
  const results = map(streams[2]);
  await results.next();
  await results.return();
  assert.deepEqual(streams.map(({ locked }) => locked), [false, false, false]);
});

test("calls and runs join the active span of OpenTelemetry", async (t) => {
  const ids = { traceId: "ab".repeat(16), spanId: "cd".repeat(8), traceFlags: 1, traceState: { serialize: () => "a=b" } };
  const values = new Map([
    [Symbol.for("OpenTelemetry Context Key SPAN"), { spanContext: () => ids }],
    [Symbol.for("OpenTelemetry Baggage Key"), { getAllEntries: () => [["user", { value: "é," }]] }],
  ]);
  const api = Symbol.for("opentelemetry.js.api.1");
  globalThis[api] = { context: { active: () => ({ getValue: (key) => values.get(key) }) } };
  t.after(() => delete globalThis[api]);
  const { client, requests } = await serving(t, [success, (response) => response.end("{}"), success, success]);
  await client.call("a/b");
  await client.start("a/b");
  const results = client.map("a/b", [1]);
  const joined = [`00-${ids.traceId}-${ids.spanId}-01`, "a=b", "user=%C3%A9%2C"];
  ids.traceId = "0".repeat(32); // So is the span of a program that has no tracer.
  await all(results);
  await client.call("a/b");
  const sent = requests.map(({ headers }) => [headers.traceparent, headers.tracestate, headers.baggage]);
  assert.deepEqual(sent, [joined, joined, joined, [undefined, undefined, joined[2]]]);
});

test("the headers of a client go before the active span, and baggage is merged", async (t) => {
  const entries = [["a", { value: "new" }], ["b", { value: "new" }], ["long", { value: "x".repeat(9000) }]];
  const value = { spanContext: () => ({ traceId: "1", spanId: "1" }), getAllEntries: () => entries };
  const [api, env] = [Symbol.for("opentelemetry.js.api.1"), process.env];
  globalThis[api] = { context: { active: () => ({ getValue: () => value }) } };
  t.after(() => delete globalThis[api]);
  t.after(() => (process.env = env));
  process.env = { BAGGAGE: "a=job,c=job" };
  const { client, requests } = await serving(t, [success], { headers: { Traceparent: "mine", Baggage: "b=own" } });
  await client.call("a/b");
  assert.deepEqual([requests[0].headers.traceparent, requests[0].headers.baggage], ["mine", "a=new,c=job,b=own"]);
});

test("require and import get the same classes and functions", async () => {
  const require = createRequire(import.meta.url);
  for (const [name, file] of [["tandem-actors", "index.js"], ["tandem-actors/disk", "disk.js"]]) {
    assert.match(require.resolve(name), /cjs/); // Jest cannot require an ES module, though Node.js can.
    assert.deepEqual({ ...(await import(name)) }, { ...require(name) });
    assert.deepEqual(Object.keys(await import(name)), Object.keys(await internal(file)));
  }
});

test("bytes of another realm are bytes, as under Jest", async (t) => {
  const { client, requests } = await serving(t, [success, success]);
  for (const code of ["new Uint8Array(3)", "new ArrayBuffer(3)"]) {
    await client.call("a/b", runInNewContext(code));
    assert.equal(requests.at(-1).headers["content-type"], "application/octet-stream");
  }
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

describe("queueTimeout", () => {
  const silent = Array(50).fill(() => {});
  const requests = {
    getRun: (client) => client.getRun("x"),
    runs: (client) => client.runs(),
    attach: (client) => client.attach("x", { follow: false }),
    retry: (client) => client.retry("x"),
    getBatch: (client) => client.getBatch("x"),
    pauseBatch: (client) => client.pauseBatch("x"),
    retryBatch: (client) => client.retryBatch("x"),
    schedules: (client) => client.schedules(),
    cancel: (client) => client.cancel("x"),
  };
  for (const [name, ask] of Object.entries(requests)) {
    test(`ends ${name} at a frozen gateway`, async (t) => {
      const pass = stopClock(t);
      const { client, requests } = await serving(t, silent, { queueTimeout: 2000 });
      const failure = ask(client).catch((error) => error);
      while (requests.length === 0) await pass(0);
      for (let i = 0; i < 9; i++) await pass(250);
      assert.match((await failure).name, /Timeout|ConnectionLost/);
      if (name === "cancel") assert.match((await failure).message, /the cancel may have arrived/);
    });
  }

  test("lets a cancel wait while the gateway lives", async (t) => {
    const pass = stopClock(t);
    let end;
    const ok = (response) => response.writeHead(200, { "Content-Type": "application/json" }).end("{}");
    const { client, requests } = await serving(t, [(response) => (end = () => ok(response)), ...Array(50).fill(ok)], { queueTimeout: 2000 });
    const canceled = client.cancel("x");
    while (!end) await pass(0);
    for (let i = 0; i < 10; i++) {
      await pass(500);
      await new Promise((resolve) => setTimeout(resolve, 200)); // A probe needs real time.
    }
    end();
    await canceled;
    assert.equal(requests[0].headers["x-tandem-max-silence"], "2000ms");
  });
});
