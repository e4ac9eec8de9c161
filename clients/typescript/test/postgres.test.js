// A cancel stops the queries of the driver pg in a real PostgreSQL.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { start } from "./frames.js";

const bin = process.env.TANDEM_TEST_PYTHON?.split(":").map(dirname).find((dir) => fs.existsSync(`${dir}/postgres`));
const hasDriver = fs.existsSync(`${process.env.NODE_PATH}/pg`);
const skip = !(bin && hasDriver) && "needs PostgreSQL from .ci/python, and pg from .ci/typescript in $NODE_PATH";
const long = "select pg_sleep(1000)";

/** Starts a server, and returns a function that lists the queries that sleep there. */
async function startServer(t) {
  const dir = fs.mkdtempSync(`${tmpdir()}/pg`);
  for (const name of Object.keys(process.env).filter((name) => name.startsWith("PG"))) delete process.env[name];
  Object.assign(process.env, { PGHOST: dir, PGDATA: `${dir}/data`, PGUSER: "test", PGDATABASE: "postgres" });
  const launcher = process.getuid() === 0 ? ["unshare", "--map-user=1"] : []; // PostgreSQL refuses to run as root.
  execFileSync("env", [...launcher, `${bin}/initdb`, "-NUtest", "-Atrust", "-EUTF8"]);
  const server = spawn("env", [...launcher, `${bin}/postgres`, "-F", "-h", "", "-k", dir], { stdio: "ignore" });
  const ended = once(server, "exit");
  const pool = new (createRequire(import.meta.url)("pg").Pool)().on("error", () => {});
  t.after(async () => {
    server.kill("SIGQUIT");
    await Promise.all([ended, pool.end()]);
    fs.rmSync(dir, { recursive: true });
  });
  const sleepers = async () => (await pool.query("select query from pg_stat_activity where wait_event = 'PgSleep'")).rows;
  while (!(await sleepers().catch(() => false))) await sleep(20, null, { signal: t.signal });
  return sleepers;
}

test("a cancel stops a query of pg", { skip }, async (t) => {
  const sleepers = await startServer(t);
  const worker = (t, way) => start("querier.mjs", [way === "pool" ? "late" : "early"], { TANDEM_WORKER_CONCURRENCY: "4" }, t);
  async function begun(job) {
    while ((await sleepers()).length === 0) await sleep(10);
    return job.cancel;
  }

  for (const way of ["client", "pool", "race", "unawaited", "transaction"]) {
    await t.test(`and the next job works: ${way}`, async (t) => {
      const { run } = await worker(t, way);
      const cancel = await begun(run(way, long));
      assert.equal((await cancel()).clean, true);
      assert.deepEqual(await sleepers(), []);
      assert.equal((await run(way, "select 1")).frame, "result");
    });
  }

  for (const way of ["client", "pool"]) {
    await t.test(`but not that of another job on the connection: ${way}`, async (t) => {
      const { run } = await worker(t, way);
      const cancel = await begun(run(way, long));
      const second = run(way, "select pg_sleep(1001)").cancel(100);
      const third = run(way, "select pg_sleep(0.2)");
      await sleep(200);
      assert.deepEqual(await sleepers(), [{ query: long }]);
      const ends = await Promise.all([cancel(), second, third]);
      assert.deepEqual(ends.map(({ frame }) => frame), ["canceled", "canceled", "result"]);
    });
  }

  await t.test("and one that begins later", async (t) => {
    const cancel = await begun((await worker(t)).run("retry", long));
    await cancel(500);
    assert.deepEqual(await sleepers(), []);
  });

  await t.test("and a failed transaction that stays open is not clean", async (t) => {
    const cancel = await begun((await worker(t)).run("client", `begin; ${long}`));
    assert.equal((await cancel(500)).clean, false);
  });
});
