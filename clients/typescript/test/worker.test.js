// Values, streams and cancels in the worker helper, and the same values in the client. These tests need no cluster.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";

import { start } from "./frames.js";
import { internal, problem, serving } from "./mock.js";
import { accepted, nest, refused } from "./values.js";

const { stringify } = await internal("json.js");

const server = createServer({ keepAliveTimeout: 600_000 }, ({ url }, response) => {
  if (url === "/whole") response.end("x");
  if (url === "/part") response.write("x");
});
await once(server.listen(0, "127.0.0.1").unref(), "listening");
server.on("connection", (socket) => socket.unref());

const { hello, run } = await start("subject.mjs", [server.address().port]);

test("an error that only passes on the interruption of a callee says so", async (t) => {
  for (const [answer, want] of [
    [problem({ status: 502, code: "link-lost", interrupted: true }), true],
    [problem({ status: 409, code: "canceled", interrupted: true }), true],
    [(response) => response.socket.destroy(), true],
    [problem({ status: 409, code: "canceled" }), undefined],
    [problem({ status: 409, code: "key-in-doubt" }), undefined],
    [problem({ status: 500, code: "failed" }), undefined],
  ]) {
    const { url } = await serving(t, [answer, problem({ status: 404, code: "context-not-found" })]); // For a cancel.
    const end = await run("calls", url);
    assert.deepEqual([end.frame, end.interrupted], ["error", want], end.message);
  }
});

test("a value that JSON would lose fails by the name of its field", async (t) => {
  const { client } = await serving(t, []);
  for (const [i, [value, what]] of refused.entries()) {
    const error = (name) => new RegExp(String.raw`cannot send ${name}\.rows\[1]\.cells\[0] as JSON: it is .*${what}`);
    await assert.rejects(client.call("a/b", nest(value)), error("argument"));
    assert.match((await run("refused", i)).message, error("result"));
    assert.match((await run("refusedItem", i)).message, error("item"));
  }
});

test("the usual conversions of JSON apply", async () => {
  for (const [i, [value, want]] of accepted.entries()) {
    assert.deepEqual(JSON.parse(stringify(nest(value))), nest(want));
    assert.deepEqual((await run("accepted", i)).value, nest(want));
  }
});

test("an iterable behind a wrapper streams if the endpoint is marked, and fails otherwise", async () => {
  assert.deepEqual(hello.endpoints.filter(({ name }) => /marked/.test(name)).map(({ streams }) => streams), [false, true]);
  const results = { sync: "done", async: "done", promise: "done", iterable: "done", promises: null, readable: null, web: null };
  for (const [name, result] of Object.entries(results)) {
    const { items, value } = await run("marked", name);
    assert.deepEqual([name, items, value], [name, [1], result]);
    assert.match((await run("unmarked", name)).message, /unmarked: stream\(handler\)/);
  }
  assert.deepEqual((await run("marked", "array")).value, [1]);
});

test("a cancel ends a silent stream", async () => {
  const { frame, clean } = await run("marked", "silent", 60_000);
  assert.deepEqual([frame, clean], ["canceled", true]);
});

for (const [sender, path] of [["fetch", "/part"], ["http", "/part"], ["socket", "/never"]]) {
  test(`a job is not clean while its request on an earlier connection goes on: ${sender}`, async () => {
    await run("request", { sender, paths: ["/whole"] }, 1);
    assert.equal((await run("request", { sender, paths: ["/whole"] }, 60_000)).clean, true);
    assert.equal((await run("request", { sender, paths: [path] }, 100)).clean, false);
  });
}

test("a single message without an answer does not cost a key its worker", async (t) => {
  const { run } = await start("subject.mjs", [server.address().port], { TANDEM_KEY: "ann" }, t);
  await run("request", { sender: "socket", paths: ["/whole"] }, 1);
  assert.equal((await run("request", { sender: "socket", paths: ["/never"] }, 5000)).clean, true);
});

test("messages that get no answers leave a job clean", async () => {
  await run("request", { sender: "socket", paths: ["/never"] }, 1);
  assert.equal((await run("request", { sender: "socket", paths: ["/never"] }, 60_000)).clean, true);
});
