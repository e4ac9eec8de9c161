// How long requests may take. These tests need no cluster, and most of them use a clock of their own.
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { test } from "node:test";

import { Client } from "tandem-actors";

import { eventually } from "./helpers.js";
import { internal, problem, serving, started, stopClock, success } from "./mock.js";

const { dispatcherOf } = await internal("undici.js");

const frozen = () => {};
const json = (response) => response.end("{}");

/** Advances the clock until step has failed. It returns the error, and hangs if that takes longer than limit. */
async function failureOf(step, tick, limit) {
  let error;
  step.then(() => (error = new Error("it has succeeded")), (each) => (error = each));
  for (let time = 0; !error && time < limit; time += 250) await tick(250);
  return eventually(() => error); // The clock stands still now.
}

/** Gives fetch a global dispatcher with these options, for one test. */
function useAgent(t, options) {
  new Headers(); // This loads undici.
  const before = dispatcherOf(globalThis, process.versions.undici);
  const key = Object.getOwnPropertySymbols(globalThis).find((each) => globalThis[each] === before);
  globalThis[key] = new before.constructor(options);
  t.after(() => (globalThis[key] = before));
  return globalThis[key];
}

test("the timeouts of fetch end no request", async (t) => {
  const agent = useAgent(t, { headersTimeout: 1, bodyTimeout: 1 });
  stopClock(t);
  const held = [];
  const hold = (response) => held.push(response);
  const stream = (response) => started(response, hold(response));
  const { client } = await serving(t, [stream, hold, hold, hold]);
  const job = await client.stream("a/b");
  const steps = [job.send(1), client.start("a/b"), client.cancel("abcdef"), job.result()];
  await eventually(() => held.length === 4);
  const [silent, stalled] = [await serving(t, [frozen]), await serving(t, [started])];
  await assert.rejects(fetch(silent.url), ({ cause }) => cause.code === "UND_ERR_HEADERS_TIMEOUT");
  const dispatcher = { dispatch: (options, handler) => agent.dispatch({ ...options, headersTimeout: 0 }, handler) };
  const reading = fetch(stalled.url, { dispatcher }).then((response) => response.text());
  await assert.rejects(reading, ({ cause }) => cause.code === "UND_ERR_BODY_TIMEOUT");
  held.slice(1).forEach(json);
  await Promise.all(steps.slice(0, 3));
  held[0].end('{"type":"end","result":7}\n');
  assert.equal(await steps[3], 7);
});

test("each version of undici gets its own global dispatcher", () => {
  const global = { [Symbol.for("undici.globalDispatcher.1")]: 1, [Symbol.for("undici.globalDispatcher.2")]: 2 };
  assert.deepEqual(["6.21.0", "7.0.0", "8.10.2", "10.0.0"].map((each) => dispatcherOf(global, each)), [1, 1, 2, 2]);
});

for (const [name, limit, expected, step] of [
  ["call with a timeout", 2500, "Timeout", (client) => client.call("a/b", null, { timeout: 2000 })],
  ["start with a timeout", 2500, "Timeout", (client) => client.start("a/b", null, { timeout: 2000 })],
  ["wait with a timeout", 7500, "Timeout", (client) => client.wait("abcdef", { timeout: 2000 })],
  ["call with bytes", 40_000, "ConnectionLost", (client) => client.call("a/b", Uint8Array.of(1))],
  ["start", 40_000, "ConnectionLost", (client) => client.start("a/b")],
  ["start with queue", 40_000, "ConnectionLost", (client) => client.start("a/b", null, { queue: true })],
  ["cancel", 120_000, "ConnectionLost", (client) => client.cancel("abcdef")],
]) {
  test(`${name} ends if the gateway is frozen`, async (t) => {
    const { client, requests } = await serving(t, Array(100).fill(frozen));
    const tick = stopClock(t);
    const pending = step(client);
    await eventually(() => requests.length > 0);
    const error = await failureOf(pending, tick, limit);
    assert.deepEqual([error.name, error.begun], [expected, true]);
  });
}

test("send and cancel of a job end if the gateway is frozen, even if nobody reads the job", async (t) => {
  function full(response) {
    started(response);
    response.write(`{"type":"value","value":"${"x".repeat(2 << 20)}"}\n`);
  }
  for (const step of [(job) => job.send(1), (job) => job.cancel()]) {
    await t.test(String(step), async (t) => {
      const { client } = await serving(t, [full, ...Array(100).fill(frozen)]);
      const tick = stopClock(t);
      const job = await client.stream("a/b");
      assert.equal((await failureOf(step(job), tick, Infinity)).name, "ConnectionLost");
    });
  }
});

const healthy = (response) => response.writeHead(200, { "Content-Type": "application/json" }).end("{}");
const page = (status) => (response) => response.writeHead(status, { "Content-Type": "text/html" }).end("<html>");
const reset = (response) => response.destroy();
const notFound = problem({ status: 404 });

test("a probe counts only the answers of a gateway, and falls back to the API", async (t) => {
  const { Route } = await internal("route.js");
  const tick = stopClock(t);
  const overdue = () => void tick(10_000);
  for (const [signs, ...answers] of [
    [1, healthy],
    ...[page(404), page(502), reset, overdue].map((livez) => [1, livez, notFound]),
    ...[page(200), page(502), reset, overdue, problem({ status: 502 })].map((both) => [0, both, both]),
  ]) {
    const { url, requests } = await serving(t, [...answers, frozen, frozen]);
    const route = new Route({ url });
    await eventually(() => { // The next probe begins when this one is over.
      route.probe(t.signal, "Bearer a");
      return requests.length > answers.length;
    });
    const asked = requests.slice(0, answers.length).map(({ url, headers }) => [url, headers.authorization]);
    assert.deepEqual(asked, [["/base/livez", undefined], ["/base/v1/", "Bearer a"]].slice(0, answers.length));
    assert.equal(route.signs, signs);
  }
});

test("a gateway that answers other requests may take long", async (t) => {
  let held;
  const { client, requests } = await serving(t, [(response) => (held = response), ...Array(100).fill(healthy)]);
  const [tick, bodies] = [stopClock(t), t.mock.method(Response.prototype, "arrayBuffer")];
  const fetches = t.mock.method(globalThis, "fetch");
  const starting = client.start("a/b");
  await eventually(() => held);
  for (let time = 0; time < 200_000; time += 5000) {
    await tick(5000);
    await eventually(() => bodies.mock.callCount() === fetches.mock.callCount() - 1);
    await Promise.all(bodies.mock.calls.map(({ result }) => result));
  }
  json(held);
  await starting;
  assert.equal(requests[1].url, "/base/livez");
});

test("the error pages of a proxy keep no request waiting", async (t) => {
  const { client, requests } = await serving(t, [frozen, ...Array(100).fill(page(502))]);
  const tick = stopClock(t);
  let error;
  client.start("a/b").catch((each) => (error = each));
  await eventually(() => requests.length > 0);
  for (let time = 0; time < 40_000; time += 5000) {
    await assert.rejects(client.call("a/b"), { code: "http" });
    await tick(5000);
  }
  assert.equal((await eventually(() => error)).name, "ConnectionLost");
});

test("a timeout covers the token, and the wait for a connection of the client", async (t) => {
  const tick = stopClock(t);
  const waiting = await serving(t, [], { token: () => new Promise(() => {}) });
  const full = await serving(t, [started], { connections: 1 });
  await full.client.stream("a/b");
  for (const { client } of [waiting, full]) {
    for (const step of [() => client.call("a/b", 1, { timeout: 1000 }), () => client.start("a/b", 1, { timeout: 1000 })]) {
      const error = await failureOf(step(), tick, 1000);
      assert.deepEqual([error.name, error.begun], ["Timeout", false]);
    }
  }
  await assert.rejects(waiting.client.call("a/b", 1, { signal: AbortSignal.timeout(1) }), { name: "TimeoutError" });
  assert.deepEqual([waiting.requests.length, full.requests.length], [0, 1]);
});

test("the gateway gets only the time that is left, and nothing if none is", async (t) => {
  const tick = stopClock(t);
  const { client, requests } = await serving(t, [success], { token: () => tick(600).then(() => "slow") });
  await client.call("a/b", 1, { timeout: 1000 });
  await assert.rejects(client.call("a/b", 1, { timeout: 0 }), { name: "Timeout", begun: false });
  assert.deepEqual(requests.map(({ headers }) => headers["x-request-timeout"]), ["400ms"]);
});

/** Makes connections of fetch wait. It returns a list of functions, each of which makes one and returns its socket. */
function slowConnections(t) {
  const waiting = [];
  useAgent(t, {
    connect: ({ hostname, port }, done) => waiting.push(async () => {
      const socket = connect(port, hostname);
      await once(socket, "connect");
      done(null, socket);
      return socket;
    }),
  });
  return waiting;
}

for (const method of ["call", "start"]) {
  test(`${method} sends nothing on a connection that comes after its timeout`, async (t) => {
    const [{ client }, waiting, tick] = [await serving(t, [success]), slowConnections(t), stopClock(t)];
    const pending = client[method]("a/b", 1, { timeout: 1000 });
    await eventually(() => waiting.length > 0);
    const error = await failureOf(pending, tick, 1000);
    assert.deepEqual([error.name, error.begun], ["Timeout", false]);
    const socket = await waiting[0]();
    await tick(0);
    assert.equal(socket.bytesWritten, 0);
  });
}

test("the client cancels work at its timeout if a slow connection has delayed the gateway's timer", async (t) => {
  const { client, requests } = await serving(t, [started, problem({ status: 404 })]);
  const [waiting, tick] = [slowConnections(t), stopClock(t)];
  const opening = client.stream("a/b", 1, { timeout: 1000 });
  await eventually(() => waiting.length > 0);
  await tick(900);
  await waiting.pop()();
  const failure = (await opening).result().catch((error) => error);
  await tick(100);
  await (await eventually(() => waiting.pop()))();
  assert.equal((await failure).name, "Timeout");
  assert.equal(requests[1].method, "DELETE");
});

test("retries of start end with its timeout", async (t) => {
  const { url } = await serving(t, Array(1000).fill(problem({ status: 429, code: "busy", begun: false })));
  await assert.rejects(new Client({ url, retry: Infinity }).start("a/b", 1, { timeout: 50 }), { name: "Timeout" });
});
