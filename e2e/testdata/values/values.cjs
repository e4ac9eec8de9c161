// The part of TypeScript and Node.js in TestValues: a pool's worker, or with the argument "sender" a sender.
// It must also work with earlier releases.
const { createServer } = require("node:http");
const { json } = require("node:stream/consumers");
const { inspect } = require("node:util");
const rows = require("./rows.json");

const evaluate = (source) => (0, eval)(`(${source})`);

/** Returns a text that differs for values of different types. A Buffer is a Uint8Array. */
const describe = (value) =>
  inspect(Buffer.isBuffer(value) ? new Uint8Array(value) : value, { depth: null, sorted: true, compact: true, breakLength: Infinity });

function serveRows() {
  const handlers = {};
  for (const [id, row] of Object.entries(rows)) {
    handlers[`take_${id}`] = (arg) => describe(row.whole ? arg : arg.value);
    handlers[`give_${id}`] = () => evaluate(row.typescript.source);
    handlers[`step_${id}`] = async (_, job) => describe(await job.after.result());
  }
  require("./worker.cjs").serve(handlers, { binary: true });
}

/** Carries out an order, which values_test.go explains. */
async function obey(client, { verb, actor, endpoint, row, name, id, after, source }) {
  if (verb === "describe") return describe(evaluate(source));
  const target = `${actor}/${endpoint}_${row}`;
  const value = endpoint === "take" ? evaluate(rows[row].typescript.source) : undefined;
  const arg = endpoint !== "take" ? {} : rows[row].whole ? value : { value };
  const show = endpoint === "give" ? describe : String;
  if (verb === "call") return show(await client.call(target, arg));
  const noWait = process.env.VALUES_EARLIER ? {} : { deployWait: 0 }; // See noWait in main.go.
  if (verb === "schedule") return (await client.addSchedule(name, target, { cron: "0 0 29 2 *", arg, ...noWait })).name;
  if (verb === "queue") return (await client.start(target, arg, { queue: true, ...noWait, ...(after && { after }) })).id;
  if (verb === "tick") return (await client.runSchedule(name)).last_run;
  const run = await client.wait(id);
  if (run.state !== "ok") throw new Error(`${run.state}: ${run.reason}`);
  return show(run.result);
}

async function takeOrders() {
  const client = new (await import("./client/index.js")).Client();
  const server = createServer(async (request, response) => {
    try {
      response.end(await obey(client, await json(request)));
    } catch (error) {
      response.writeHead(422).end(String(error));
    }
  });
  server.listen(0, "127.0.0.1", () => console.log(`takes orders at 127.0.0.1:${server.address().port}`));
}

if (process.argv[2] === "sender") takeOrders();
else serveRows();
