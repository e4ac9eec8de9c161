// A worker through which the tests see what reaches a job.
import { once } from "node:events";
import { Client } from "tandem-actors";
import { BadRequest, defaults, Retry, serve } from "tandem-actors/worker";

const client = new Client();
const reasons = new Map();
const held = new Set();

serve({
  same: (arg) => arg,
  types: (values) => values.map((value) => typeof value),
  decoded: (text) => Buffer.from(text, "base64"),
  pid: () => process.pid,
  say(text) {
    console.log(text);
    return text;
  },
  info: (_, { deadlineMs, caller }) => ({ deadlineMs, caller }),
  reject() {
    throw new BadRequest("not this");
  },
  async *mirror(_, job) {
    yield* job;
  },
  // wait, hold and silent end only when they are canceled, and keep the reason under a name.
  wait,
  async *hold(name, job) {
    const waiting = wait(name, job);
    yield "holding";
    await waiting;
  },
  async *silent(name, job) {
    yield await wait(name, job);
  },
  flaky: defaults({ retries: 1, retryDelay: "1h" }, (_, job) => {
    job.progress(job.attempt, 2, "é");
    if (job.attempt === 1) throw new Retry(1);
    return job.after?.state ?? job.attempt;
  }),
  gather: async (_, job) => (await job.after.error())?.state ?? job.after.results(),
  fork: async () => (await client.start("probe/same", null, { delay: 3_600_000 })).id,
  isHeld: (name) => held.has(name),
  reason: (name) => reasons.get(name) ?? null,
  relay: ([endpoint, arg]) => client.call(["probe", endpoint], arg),
}, { binary: true });

async function wait(name, { signal }) {
  held.add(name);
  if (!signal.aborted) await once(signal, "abort");
  reasons.set(name, signal.reason.message);
}
