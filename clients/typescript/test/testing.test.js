// Unit tests with tandem-actors/testing. They use no cluster.
import assert from "node:assert/strict";
import { AsyncResource } from "node:async_hooks";
import { once } from "node:events";
import { createServer } from "node:net";
import { test } from "node:test";

import { Client } from "tandem-actors";
import { record, withJob } from "tandem-actors/testing";

const client = new Client({ use: "missing" });

test("a job has its fields, notes progress, and can be canceled", async () => {
  const tick = new Date(1000);
  const { reports } = await withJob({ function: "ocr", attempt: 2, tick, input: [1, 2] }, async (job) => {
    assert.deepEqual([job.function, job.attempt, job.retries, job.tick], ["ocr", 2, 1, tick]);
    assert.throws(() => job.progress(-1), RangeError);
    await assert.rejects(async () => {
      for await (const page of job) {
        job.progress(page, 2, "half");
        job.cancel("Stop", "omar");
      }
    }, { name: "AbortError", message: "canceled by omar: Stop" });
  });
  assert.deepEqual(reports, [{ done: 1, total: 2, text: "half" }]);
});

test("a job reads the results or the error of earlier work", async () => {
  await withJob({ after: { results: [2] } }, async ({ after }) => {
    assert.deepEqual([after.state, await after.result(), await after.results(), await after.error()], ["ok", 2, [2], undefined]);
  });
  await withJob({ after: { error: new Error("torn") } }, async ({ after }) => {
    assert.deepEqual([after.state, (await after.error()).message], ["error", "torn"]);
    await assert.rejects(after.results(), /torn/);
  });
});

test("a chosen id is a UUID in its usual spelling", async () => {
  const id = "67c5de55-2e3e-4661-b218-daddd0e1eaf6";
  await record(async () => {
    assert.equal((await client.start("scans/ocr", 1, { id: id.replaceAll("-", "").toUpperCase() })).id, id);
    await assert.rejects(client.start("scans/ocr", 1, { id: "order-7" }), /UUID/);
  });
});

test("runs and schedules are checked and recorded", async () => {
  const view = AsyncResource.bind(() => client.start("scans/ocr", { page: 1n << 60n })); // As in a server from before.
  const { queued, scheduled } = await record(async () => {
    await client.start("scans/add", Uint8Array.of(1), { after: [await view()], retries: 2 });
    await client.addSchedule("ann", "scans/digest", { cron: "@daily", arg: 7 });
    await assert.rejects(client.start("scans/ocr", new Map()), TypeError);
    await assert.rejects(client.start("scans/ocr", 1, { replace: true }), TypeError);
  });
  assert.deepEqual(queued.map((run) => [run.target, run.arg, run.options]), [
    ["scans/ocr", { page: 1n << 60n }, {}],
    ["scans/add", "AQ==", { after: [queued[0].id], retries: 2 }],
  ]);
  assert.deepEqual(scheduled, [{ id: "ann", target: "scans/digest", arg: 7, options: { cron: "@daily" } }]);
  await assert.rejects(client.start("scans/ocr"), /missing/);
});

test("concurrent tests have their own records", async () => {
  const both = await Promise.all([1, 2].map((n) => record(async () => client.start("a/b", await Promise.resolve(n)))));
  assert.deepEqual(both.map(({ queued }) => queued.map((run) => run.arg)), [[1], [2]]);
});

test("no request reaches a cluster", async (t) => {
  const server = createServer(() => assert.fail("the client has connected")).listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");
  const real = new Client({ url: `http://127.0.0.1:${server.address().port}` });
  await record(async () => {
    const { id } = await real.startExec("gzip", ["-9"]);
    for (const method of ["call", "stream", "exec"]) await assert.rejects(real[method]("a/b"), /needs a cluster/);
    for (const method of ["wait", "attach", "cancel"]) await assert.rejects(real[method](id), /needs a cluster/);
  });
});
