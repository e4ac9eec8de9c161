// A worker of a pool with the setting calls. All its jobs share one client.
import { EventEmitter, once } from "node:events";
import { inspect } from "node:util";
import { Client } from "tandem-actors";
import { serve } from "tandem-actors/worker";

const client = new Client({ use: "job" }); // The node's variables name a gateway, too.
const atImport = await client.call("probe/info").catch((error) => error.message);
const events = new EventEmitter();
const stop = new AbortController();

serve({
  async callers() {
    if (!events.emit("both")) await once(events, "both"); // Two jobs run at once.
    const run = await client.wait(await client.start("probe/info"));
    const unbound = new Client({ use: "job", parent: false });
    const found = [await client.call("probe/info"), run.result, await unbound.call("probe/info")];
    for await (const info of client.map("probe/info", [null])) found.push(info);
    return found.map(({ caller }) => caller);
  },
  // The cancel is sent from another job, but needs the token of this one.
  held: (name) => client.call("probe/wait", name, { signal: stop.signal }).catch(String),
  stop: (reason) => stop.abort(reason),
  // Only a job for the owner of its pool may do this.
  async manage(batch) {
    const { runs } = await client.runs({ label: batch, actor: "probe", endpoint: "info" });
    for (const run of runs) await client.cancel(run);
    await client.start("probe/info", null, { queue: true, group: batch, batch });
    return { canceled: runs.map(({ id }) => id), last: await client.start("probe/info", null, { after: batch }) };
  },
  async refusals(_, job) {
    return [atImport, await client.call("demo/square", 2).catch((error) => error.code), inspect(job).includes(job.token)];
  },
});
