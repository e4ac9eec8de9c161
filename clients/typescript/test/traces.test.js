// The spans that endpoints start with the real OpenTelemetry. These tests need no cluster.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import fs from "node:fs";
import { test } from "node:test";

import { start } from "./frames.js";
import { serving, success } from "./mock.js";

const skip = !fs.existsSync(`${process.env.NODE_PATH}/@opentelemetry`) && "needs OpenTelemetry from .ci/typescript in $NODE_PATH";
const newTrace = () => ({ traceparent: `00-${randomBytes(16).toString("hex")}-b7ad6b7169203331-01`, baggage: "user=Zo%C3%AB;private" });

test("a span is a child of its job, also among other jobs", { skip }, async (t) => {
  const { run } = await start("traced.mjs", [], { TANDEM_WORKER_CONCURRENCY: "8" }, t);
  await Promise.all(["later", "generator", "plain", "later", "generator"].map(async (endpoint) => {
    const trace = newTrace();
    const { value, items } = await run(endpoint, null, 0, trace);
    for (const seen of [value, ...items]) assert.deepEqual(seen, { parent: trace.traceparent, user: "Zoë" });
  }));
  assert.deepEqual((await run("later")).value, {});
});

test("a span is a child of its job without a propagator", { skip }, async (t) => {
  const { run } = await start("traced.mjs", ["bare"], {}, t);
  const trace = newTrace();
  assert.deepEqual((await run("plain", null, 0, trace)).value, { parent: trace.traceparent });
});

test("the calls of a job are in its trace, unless they have no parent", { skip }, async (t) => {
  const { run } = await start("traced.mjs", [], {}, t);
  const { url, requests } = await serving(t, [success, success]);
  const trace = newTrace();
  for (const parent of [true, false]) await run("calling", { url, parent }, 0, trace);
  const sent = requests.map(({ headers }) => [headers.traceparent, headers.baggage]);
  assert.deepEqual(sent, [[trace.traceparent, trace.baggage], [undefined, undefined]]);
});

test("the spans that a cancel ends name the canceller", { skip }, async (t) => {
  const { run } = await start("traced.mjs", [], {}, t);
  const trace = newTrace();
  assert.equal((await run("waiting", null, 60_000, trace)).clean, true);
  const id = trace.traceparent.split("-")[1];
  const canceled = [id, { "tandem.cancel.origin": "ann", "tandem.cancel.canceller": "ann", "tandem.cancel.reason": "wrong input" }];
  assert.deepEqual((await run("ended")).value, { before: [id, {}], active: canceled, inactive: canceled, cleanup: [id, {}] });
});
