// Nodes without room for the files of a job. A small server stands in for the gateway and its pools.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";

import { Client } from "tandem-actors";
import { fromDisk } from "tandem-actors/disk";

import { all } from "./helpers.js";

const refusal = JSON.stringify({ status: 422, code: "avoided", begun: false });

/** Returns a client of a gateway that gives a job to the first pool that it does not avoid, and the attempts. */
async function placing(t, pools, options) {
  const attempts = [];
  let stream, end;
  const server = createServer(async (request, response) => {
    const body = Buffer.concat(await all(request));
    if (request.url.includes("/messages")) {
      attempts.at(-1).input += body;
      response.end("{}");
      if (request.url.includes("end=true")) stream.end(JSON.stringify({ type: "end", ...end }) + "\n");
      return;
    }
    const avoided = request.headers["x-tandem-avoid"]?.split(",").map(decodeURIComponent) ?? [];
    const source = Object.keys(pools).find((pool) => !avoided.includes(pool));
    if (!source) return response.writeHead(422, { "Content-Type": "application/problem+json" }).end(refusal);
    const type = pools[source].shift();
    attempts.push({ source, input: "" });
    const failure = { status: 503, code: "no-storage", begun: false, source, error_type: type };
    end = type ? { problem: failure } : { exit: { status: 0 } };
    stream = response.writeHead(200, { "Content-Type": "application/x-ndjson" });
    stream.write('{"type":"started","context":"abcdef"}\n');
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return { client: new Client({ url: `http://127.0.0.1:${server.address().port}`, ...options }), attempts };
}

for (const [what, send] of Object.entries({
  "an object": () => ({ a: "placing" }),
  "a list": () => [new File(["placing"], "a")],
  "fromDisk": () => fromDisk("storage.test.js"),
})) {
  test(`the files of ${what} and the input go to the other pools, and back to one that was in use`, async (t) => {
    const { client, attempts } = await placing(t, { "p,é@1": ["no_storage"], "p@2": ["storage_in_use"] });
    assert.equal((await client.exec("p", [], { send: send(), input: "the end" })).status, 0);
    assert.deepEqual(attempts.map(({ source }) => source), ["p,é@1", "p@2", "p@2"]);
    assert.match(attempts[2].input, /placing.*the end$/s);
  });
}

test("the call fails if no pool is left, the time is up, or its input can be read only once", async (t) => {
  const stream = (item) => [item].values();
  for (const [options, count, retry] of [
    [{ send: { a: "" } }, 2],
    [{ send: { a: "" } }, 1, 0],
    [{ send: { a: "" }, input: stream("x") }, 1],
    [{ send: stream(new File([], "a")) }, 1],
  ]) {
    const { client, attempts } = await placing(t, { "p@1": ["no_storage"], "p@2": ["no_storage"] }, { retry });
    await assert.rejects(client.exec("p", [], options), { name: "Unavailable", code: "no-storage", begun: false });
    assert.equal(attempts.length, count);
  }
});
