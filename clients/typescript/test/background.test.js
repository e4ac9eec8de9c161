// Retries, delays, trees and schedules: what the client sends, and what it makes of the answers.
import assert from "node:assert/strict";
import { json } from "node:stream/consumers";
import { test } from "node:test";

import { lines, problem, serving } from "./mock.js";

const answer = (body) => (response) => response.writeHead(200).end(JSON.stringify({ id: "abcdef", ...body }));
const invalid = problem({ status: 422, code: "invalid" });

test("each option implies the queue", async (t) => {
  const date = new Date(0);
  for (const [options, header, want] of [
    [{ retries: 0 }, "retries", "0"], [{ retryOn: ["error", "lost"] }, "retry-on", "error,lost"],
    [{ retryDelay: 5 }, "retry-delay", "5ms"], [{ delay: 5 }, "delay", "5ms"], [{ at: date }, "at", date.toISOString()],
    [{ expires: 5 }, "expires", "5ms"], [{ expires: date }, "expires", date.toISOString()], [{ unique: "é" }, "unique", "%C3%A9"],
    [{ id: "x" }, "run", "x"], [{ after: { id: "x" } }, "after", "x"], [{ afterTree: "x" }, "after-tree", "x"],
    [{ unique: "x", uniqueWhile: "waiting" }, "unique-while", "waiting"], [{ requeueOnDrain: false }, "requeue-on-drain", "false"],
    [{ afterAny: true }, "after-any", "true"], [{ atMostOnce: true }, "at-most-once", "true"],
    [{ atLeastOnce: true }, "at-least-once", "true"], [{ atLeastOnce: false }, "at-least-once", "false"],
  ]) {
    const { client, requests } = await serving(t, [invalid]);
    await assert.rejects(client.start("a/b", null, options), { code: "invalid" });
    const [{ headers }] = requests;
    assert.deepEqual([headers[`x-tandem-${header}`], headers["x-tandem-queue"]], [want, "true"]);
  }
});

test("the words about repeats are sent as they are, and only a call says that it is one", async (t) => {
  const { client, requests } = await serving(t, [invalid, invalid, answer(), answer()]);
  await assert.rejects(client.call("a/b", null, { atLeastOnce: true, retries: undefined }), { code: "invalid" });
  await assert.rejects(client.call("a/b", null, { retries: 1, lostAfter: "never" }), { code: "invalid" });
  await client.start("a/b", null, { atMostOnce: true });
  await client.start("a/b", null, { queue: true, atMostOnce: false });
  const sent = requests.map(({ url, headers }) => [
    /call=true/.test(url), /lost_after=/.test(url), Object.keys(headers).filter((name) => /-once|retr|requeue|deploy/.test(name)).join(),
  ]);
  assert.deepEqual(sent, [
    [true, false, "x-tandem-at-least-once"], [true, true, "x-tandem-retries"], [false, false, "x-tandem-at-most-once"], [false, false, ""],
  ]);
  for (const word of ["atLeastOnce", "atMostOnce"]) {
    await assert.rejects(client.start("a/b", null, { [word]: "yes" }), TypeError);
    await assert.rejects(client.addSchedule("n", "a/b", { cron: "@daily", [word]: "yes" }), TypeError);
  }
  await assert.rejects(client.stream("a/b", null, { atLeastOnce: true }), TypeError);
  assert.throws(() => client.map("a/b", [1], { atLeastOnce: true }), TypeError);
});

test("an option that would get lost is refused", async (t) => {
  const { client } = await serving(t, []);
  for (const options of [{ delay: Infinity }, { at: 5 }, { unique: "" }, { id: "" }, { retryOn: [] }, { id: "a", runId: "b" }]) {
    await assert.rejects(client.start("a/b", null, options), new RegExp(Object.keys(options)[0]));
  }
  await assert.rejects(client.call("a/b", null, { unique: "x" }), TypeError);
});

test("a start with an id is repeated, and a unique one leaves the open run alone", async (t) => {
  const { client, requests } = await serving(t, [(response) => response.destroy(), answer({ priority: 1 })]);
  await client.start("a/b", null, { id: "x", unique: "y", priority: 2 });
  assert.deepEqual(requests.map(({ url }) => /run=|fresh=/.test(url)), [false, false]);
});

test("a run names the job that has started it", async (t) => {
  const { client, requests } = await serving(t, [answer()]);
  globalThis[Symbol.for("tandem.currentJob")] = () => ({ jobId: "j", node: "n" });
  t.after(() => delete globalThis[Symbol.for("tandem.currentJob")]);
  await client.start("a/b");
  assert.equal(requests[0].headers["x-tandem-parent"], "j@n");
});

test("wait and cancel cover a tree", async (t) => {
  const tree = (over) => answer({ state: "ok", tree: { over } });
  const { client, requests } = await serving(t, [tree(false), tree(true), answer({ descendants: 3 })]);
  assert.equal((await client.wait("abcdef", { tree: true })).tree.over, true);
  assert.deepEqual(await client.cancel("abcdef", { tree: true }), { canceled: 3, goOn: 0 });
  assert.ok(requests.every(({ url }) => url.includes("tree=true")));
});

test("a call and a reader outlast an attempt", async (t) => {
  const progress = { done: 1 };
  const frames = lines({ type: "started" }, { type: "retry" }, { type: "heartbeat", progress }, { type: "end", run: {}, result: 7 });
  const { client, requests } = await serving(t, [frames, frames]);
  assert.equal(await client.call("a/b", null, { retries: 1 }), 7);
  assert.match(requests[0].url, /call=true/);
  const seen = [];
  await (await client.attach("abcdef", { onProgress: (p) => seen.push(p), onRetry: () => seen.push("retry") })).result();
  assert.deepEqual(seen, ["retry", progress]);
});

test("a queued call does not drop the values of a stream", async (t) => {
  const { client } = await serving(t, [lines({ type: "started" }, { type: "value", value: 1 }, { type: "end", run: {} })]);
  await assert.rejects(client.call("a/b", null, { retries: 1, unique: undefined }), { code: "streams" });
});

test("schedules", async (t) => {
  const echo = async (response) => answer(await json(response.req))(response);
  const { client, requests } = await serving(t, [echo, answer()]);
  const sent = await client.addSchedule("n", "a/b", { cron: "@daily", arg: 1, retryDelay: 5 });
  assert.deepEqual(sent, { id: "abcdef", cron: "@daily", actor: "a", endpoint: "b", arg: 1, retry_delay: "5ms" });
  await client.pauseSchedule("a/b", { by: "ann" });
  assert.equal(requests[1].url, "/base/v1/schedules/a%2Fb/pause?by=ann");
});

test("schedules come in pages", async (t) => {
  const [a, b] = [{ name: "a" }, { name: "b" }];
  const { client, requests } = await serving(t, [
    answer({ schedules: [a], next: "ann/a" }), answer({ schedules: [b] }), answer({ schedules: [b] }),
  ]);
  assert.deepEqual(await client.schedules(), [a, b]);
  assert.match(requests[1].url, /after=ann%2Fa/);
  assert.deepEqual(await client.schedules({ name: "b" }), [b]);
  assert.match(requests[2].url, /name=b/);
});
