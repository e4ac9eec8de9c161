// The worker of postgres.test.js. With the argument "early", it loads the driver before it serves.
import { once } from "node:events";
import { createRequire } from "node:module";

import { serve } from "tandem-actors/worker";

const pg = () => createRequire(import.meta.url)("pg");
const client = process.argv[2] === "early" ? new (pg().Client)() : undefined;
await client?.connect();
let shared;
const pool = () => (shared ??= new (pg().Pool)({ max: 1 }));

serve({
  client: async (sql) => void (await client.query(sql)),
  pool: async (sql) => void (await pool().query(sql)),
  race: async (sql, job) => void (await Promise.race([pool().query(sql), once(job.signal, "abort")])),
  retry: async (sql) => void (await client.query(sql).catch(() => client.query(sql))),
  async unawaited(sql, job) {
    void pool().query(sql);
    if (sql.includes("sleep")) await once(job.signal, "abort");
  },
  async transaction(sql) {
    const borrowed = await pool().connect();
    try {
      await borrowed.query("begin");
      await borrowed.query(sql);
    } finally {
      await borrowed.query("rollback");
      await borrowed.query("select pg_sleep(0.1)"); // Cleanup may take a while.
      borrowed.release();
    }
  },
});
