// A request that cannot have begun is sent again, and no other.
import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { test } from "node:test";

import { eventually } from "./helpers.js";
import { problem, serving, started, success } from "./mock.js";

const large = new Uint8Array(20 << 20);
const cut = (response) => response.destroy();
const afterBody = (answer) => (response) => response.req.resume().on("end", () => answer(response));

let stalled = 0;
const now = performance.now.bind(performance);
performance.now = () => now() + stalled;

function onFirst(t, channel, action) {
  let count = 0;
  const listener = (message) => count++ === 0 && action(message);
  subscribe(channel, listener);
  t.after(() => unsubscribe(channel, listener));
}

test("a new connection that is closed after a stall is replaced", async (t) => {
  const { client, requests } = await serving(t, [success]);
  onFirst(t, "undici:client:connected", () => (stalled += 5000));
  onFirst(t, "net.server.socket", ({ socket }) => {
    socket.prependListener("data", () => socket.destroy());
    eventually(() => stalled).then(() => socket.destroy());
  });
  assert.deepEqual([await client.call("a/b"), requests.length], [7, 1]);
});

test("an idle connection that was closed during a stall is replaced", async (t) => {
  const { client, requests } = await serving(t, [success, success]);
  await client.call("a/b");
  await new Promise(setImmediate); // The connection returns to its pool.
  requests[0].socket.destroy();
  stalled += 5000;
  assert.equal(await client.call("a/b"), 7);
});

test("an upload that breaks off is sent again, but not once it is complete", async (t) => {
  for (const body of [large, new Blob([large])]) {
    const { client, requests } = await serving(t, [cut, afterBody(cut)]);
    await assert.rejects(client.call("a/b", body), { name: "ConnectionLost" });
    assert.equal(requests.length, 2);
  }
});

test("a stalled upload is sent again only if nothing has begun", async (t) => {
  const { client, requests } = await serving(t, [false, undefined].map((begun) => problem({ status: 400, code: "body", begun })));
  await assert.rejects(client.call("a/b"), { name: "BadRequest" });
  assert.equal(requests.length, 2);
});

test("input that breaks off is not sent again", async (t) => {
  const { client, requests } = await serving(t, [started, cut, problem({ status: 404 })]);
  const job = await client.stream("a/b");
  await assert.rejects(job.send(large), { name: "ConnectionLost" });
  await job.close();
  assert.deepEqual(requests.map(({ method }) => method), ["POST", "POST", "DELETE"]);
});
