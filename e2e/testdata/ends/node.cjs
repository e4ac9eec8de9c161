// The handler of TestEnds for Node.js. ends_go_test.go explains its argument.
const { existsSync, writeFileSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");

require("./worker.cjs").serve({
  async react({ cause, reaction, prefix }, job) {
    let stop;
    const onSignal = () => (stop = new Error("got SIGTERM"));
    if (cause === "signal") process.on("SIGTERM", onSignal);
    writeFileSync(`${prefix}.pid`, `${process.pid}\n`);
    while (cause !== "none" && !(stop ??= job.signal.reason)) await sleep(50);
    while (reaction === "ignore" && cause !== "none" && !existsSync(`${prefix}.signaled`)) await sleep(50);
    if (reaction === "cause" && stop) throw stop;
    if (reaction === "error") throw new Error("disk on fire");
    if (reaction === "panic") await new Promise(() => setImmediate(() => { throw new Error("uncaught"); }));
    if (reaction === "exit0" || reaction === "exit1") process.exit(Number(reaction.at(-1)));
    return reaction === "unsendable" ? new Map() : 1;
  },
});
