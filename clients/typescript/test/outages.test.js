// Waiting for a run and following it while the cluster is away, and the lease of a run.
import assert from "node:assert/strict";
import { test } from "node:test";

import { lines, problem, serving } from "./mock.js";

const run = (state) => (response) => response.writeHead(200).end(JSON.stringify({ id: "abcdef", state }));
const cut = (response) => response.destroy();
const unknownID = problem({ status: 404, code: "run-not-found" });

/** Returns the answers during an outage of hours. */
function outage(t) {
  let now = performance.now();
  t.mock.method(performance, "now", () => now);
  const later = (status) => (response) => {
    now += 3_600_000;
    response.writeHead(status).end();
  };
  return [cut, later(502), later(504), unknownID];
}

test("wait outlasts an outage, and says so", async (t) => {
  const onOutage = t.mock.fn();
  const { client } = await serving(t, [run("running"), ...outage(t), run("unknown"), run("ok")], { onOutage });
  assert.equal((await client.wait("abcdef")).state, "ok");
  assert.equal(onOutage.mock.callCount(), 2);
});

test("attach goes on where it was", async (t) => {
  const before = lines({ type: "started" }, { type: "heartbeat", seq: 7 });
  const rest = lines({ type: "started" }, { type: "value", seq: 8, value: "new" }, { type: "end", run: { state: "ok" } });
  const { client, requests } = await serving(t, [before, ...outage(t).slice(1), rest], { onOutage() {} });
  const values = [];
  for await (const value of await client.attach("abcdef", { tail: 0 })) values.push(value);
  assert.deepEqual(values, ["new"]);
  assert.match(requests.at(-1).url, /events\?after=7$/);
});

test("the timeout and the signal of the caller end a wait in an outage", async (t) => {
  const { client } = await serving(t, Array(100).fill(cut));
  await assert.rejects(client.wait("abcdef", { timeout: 100 }), { name: "Timeout" });
  await assert.rejects(client.wait("abcdef", { timeout: 1e9, signal: AbortSignal.timeout(100) }), { name: "TimeoutError" });
});

test("a lasting error or the option retry ends a wait", async (t) => {
  for (const [answer, name, retry] of [[problem({ status: 401 }), "Denied"], [unknownID, "NotFound"], [cut, "ConnectionLost", 0]]) {
    const { client } = await serving(t, [run("running"), answer, run("ok")], { retry });
    await assert.rejects(client.wait("abcdef"), { name });
  }
});

test("lostAfter is sent", async (t) => {
  const { client, requests } = await serving(t, [run("running"), run("queued")]);
  await client.start("a/b", null, { lostAfter: 90_000 });
  await client.start("a/b", null, { lostAfter: "never", queue: true });
  await assert.rejects(client.start("a/b", null, { lostAfter: "soon" }), RangeError);
  assert.deepEqual(requests.map(({ url }) => /lost_after=(\w+)/.exec(url)[1]), ["90000ms", "never"]);
});
