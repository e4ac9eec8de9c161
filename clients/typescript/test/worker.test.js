// Values, streams and cancels in the worker helper, and the same values in the client. These tests need no cluster.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { after, test } from "node:test";
import { fileURLToPath } from "node:url";

import { internal, serving } from "./mock.js";
import { accepted, nest, refused } from "./values.js";

const { stringify } = await internal("json.js");

const server = createServer({ keepAliveTimeout: 600_000 }, ({ url }, response) => {
  if (url === "/whole") response.end("x");
  if (url === "/part") response.write("x");
});
await once(server.listen(0, "127.0.0.1").unref(), "listening");
server.on("connection", (socket) => socket.unref());

const program = [fileURLToPath(new URL("subject.mjs", import.meta.url)), server.address().port];
const stdio = ["ignore", "ignore", "inherit", "pipe", "pipe"];
const worker = spawn(process.execPath, program, { stdio, env: { ...process.env, TANDEM_WORKER: "1" } });
after(() => worker.kill());

async function* read() {
  let data = Buffer.alloc(0);
  for await (const chunk of worker.stdio[4]) {
    data = Buffer.concat([data, chunk]);
    while (data.length >= 4 && data.length >= 4 + data.readUInt32BE()) {
      const end = 4 + data.readUInt32BE();
      yield JSON.parse(data.subarray(4, end));
      data = data.subarray(end);
    }
  }
}

function send(frame) {
  const data = Buffer.from("size" + JSON.stringify(frame));
  data.writeUInt32BE(data.length - 4);
  worker.stdio[3].write(data);
}

const frames = read();
const hello = (await frames.next()).value;
let id = 0;

/** Returns the last frame of a job, with its items. With a grace, it cancels the job at its first item. */
async function run(endpoint, arg, grace) {
  send({ frame: "call", id: ++id, endpoint, arg });
  for (const items = []; ; ) {
    const { value: frame } = await frames.next();
    if (frame.frame !== "message") return { ...frame, items };
    items.push(frame.value);
    if (grace) send({ frame: "cancel", id, grace_ms: grace });
  }
}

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

test("messages that get no answers leave a job clean", async () => {
  await run("request", { sender: "socket", paths: ["/never"] }, 1);
  assert.equal((await run("request", { sender: "socket", paths: ["/never"] }, 60_000)).clean, true);
});
