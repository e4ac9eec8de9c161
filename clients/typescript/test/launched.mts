// The worker of launchers.test.js.
import { spawnSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { BadRequest, serve } from "tandem-actors/worker";

const env = { ...process.env }; // Until serve, it has the variables of a worker.

serve({
  print: (text: string) => console.log(text),
  refuse() {
    throw new BadRequest("no");
  },
  async *wait(_, job) {
    yield 1;
    await sleep(1e6, null, { signal: job.signal });
  },
  child: () => spawnSync(process.execPath, ["bundle.cjs"], { env, encoding: "utf8", timeout: 60_000 }).stderr,
});
