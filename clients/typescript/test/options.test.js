// No option is dropped in silence.
import assert from "node:assert/strict";
import { test } from "node:test";

import { Client, middlewareWith } from "tandem-actors";
import { withJob } from "tandem-actors/testing";
import { serve } from "tandem-actors/worker";

import { lines, serving } from "./mock.js";

/** The arguments of each method that come before its options. */
const leading = {
  call: ["a/b", 1], stream: ["a/b", 1], map: ["a/b", [1]], start: ["a/b", 1], exec: ["p", []], spawn: ["p", []], startExec: ["p", []],
  runs: [], getRun: ["id"], findRun: ["a/b", "id"], wait: ["id"], attach: ["id"], cancel: ["id"], retry: ["id"],
  getBatch: ["b"], pauseBatch: ["b"], resumeBatch: ["b"], limitBatch: ["b", 1], setBatchSize: ["b", 1], retryBatch: ["b"],
  schedules: [], addSchedule: ["n", "a/b"], pauseSchedule: ["n"], resumeSchedule: ["n"], runSchedule: ["n"], removeSchedule: ["n"],
};

const refuses = (action, message) => assert.rejects(async () => action(), { name: "TypeError", message });

test("each method refuses an unknown option, and sends nothing", async (t) => {
  const { client, requests } = await serving(t, []);
  const methods = Object.getOwnPropertyNames(Client.prototype).filter((name) => name !== "constructor" && name !== "typed");
  assert.deepEqual(Object.keys(leading).sort(), methods.sort());
  for (const [name, args] of Object.entries(leading)) {
    await refuses(() => client[name](...args, { Signal: null }), `${name} has no option Signal; write signal`);
    await refuses(() => client[name](...args, { color: 1 }), new RegExp(`^${name} has no option color; it takes { .*signal`));
    for (const other of [5000, "enough", new AbortController().signal, new Map(), [], null]) {
      await refuses(() => client[name](...args, other), new RegExp(`^the options of ${name} must be an object`));
    }
  }
  assert.equal(requests.length, 0);
});

test("the error names the right spelling, or the options that there are", async (t) => {
  const { client, url } = await serving(t, []);
  await refuses(() => client.startExec("p", [], { at_least_once: true }), /write atLeastOnce$/);
  await refuses(() => client.start("a/b", 1, { "retry-delay": 5 }), /write retryDelay$/);
  await refuses(() => client.spawn("p", [], { fetch: ["*"] }), /^spawn has no option fetch; it takes { input, send,/);
  await refuses(() => client.call("a/b", 1, { lostAfter: 60_000 }), /^lostAfter is for a queued call/);
  await refuses(() => new Client({ URL: url }), /write url$/);
  await refuses(() => new Client(new URL(url)), /^write new Client/);
});

test("the other functions refuse unknown options, too", async (t) => {
  const { client } = await serving(t, [lines({ type: "started", context: "abcdef" }, { type: "end", outcome: "ok" })]);
  const job = await client.stream("a/b");
  await job.result();
  await refuses(() => job.cancel({ Kill: true }), /write kill$/);
  await refuses(() => job.cancel("enough"), /not String; it takes { reason,/);
  await refuses(() => middlewareWith({ cancel_waits: true }), /write cancelWaits$/);
  await refuses(() => withJob({ attempts: 2 }, () => {}), /^withJob has no option attempts/);
  await refuses(() => withJob({ after: { result: 1 } }, () => {}), /^after has no option result; it takes { results,/);
  await refuses(() => serve({}, { concurrency: 4 }), /^serve has no option concurrency/);
});

test("half of a surrogate pair is refused where it would become U+FFFD", async (t) => {
  const { client, requests } = await serving(t, []);
  const half = "😀".slice(0, 1);
  await refuses(() => client.exec("p", ["😀", half]), /surrogate/);
  await refuses(() => client.startExec("p", [half]), /surrogate/);
  for (const options of [{ env: { A: half } }, { env: { [half]: "a" } }, { dir: half }, { fetch: [half] }]) {
    await refuses(() => client.exec("p", [], options), /surrogate/);
  }
  await refuses(() => client.addSchedule("n", "p/run", { cron: "@daily", args: [half] }), /surrogate/);
  await refuses(() => client.retry("id", { env: { A: half } }), /surrogate/);
  await refuses(() => client.call("a/b", 1, { key: half }), /surrogate/);
  assert.equal(requests.length, 0);
});

test("an empty key, batch or instance is refused", async (t) => {
  const { client, requests } = await serving(t, []);
  for (const blank of ["", " "]) {
    for (const method of ["call", "start"]) await refuses(() => client[method]("a/b", 1, { key: blank }), /^key is empty/);
    await refuses(() => client.startExec("p", [], { batch: blank }), /^batch is empty/);
    await refuses(() => client.stream("a/b", 1, { instance: blank }), /^instance is empty/);
  }
  assert.equal(requests.length, 0);
});
