// The worker of worker.test.js. Its argument is the port of an HTTP server.
import { once } from "node:events";
import { get } from "node:http";
import { connect } from "node:net";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { setImmediate as turn } from "node:timers/promises";

import { Client } from "tandem-actors";
import { serve, stream } from "tandem-actors/worker";

import { accepted, nest, refused } from "./values.js";

function* count() {
  yield 1;
  return "done";
}

const sources = {
  sync: count,
  async *async() { return yield* count(); },
  promise: async () => count(),
  iterable: () => ({ [Symbol.asyncIterator]: () => sources.async() }),
  promises: () => [Promise.resolve(1)].values(),
  readable: () => Readable.from([1]),
  web: () => Readable.toWeb(Readable.from([1])),
  array: () => [1],
  silent() {
    const silent = new Readable({ objectMode: true, read() {} });
    silent.push(1);
    return silent;
  },
};

const port = Number(process.argv[2]);
let socket;

/** Each of these sends a request over a connection that it keeps, and resolves when the answer begins. */
const senders = {
  fetch: async (path) => (await fetch(`http://127.0.0.1:${port}${path}`)).body,
  http: async (path) => (await once(get(`http://127.0.0.1:${port}${path}`), "response"))[0],
  socket(path) {
    socket ??= connect(port, "127.0.0.1");
    socket.write(`GET ${path} HTTP/1.1\r\nHost: test\r\n\r\n`);
    return once(socket, "data");
  },
};

serve({
  accepted: (i) => nest(accepted[i][0]),
  refused: (i) => nest(refused[i][0]),
  *refusedItem(i) { yield nest(refused[i][0]); },
  calls: (url) => new Client({ url, retry: 0 }).call("a/b"),
  unmarked: (name) => sources[name](),
  marked: stream((name) => sources[name]()),
  async *request({ sender, paths }, job) {
    for (const path of paths) {
      const answer = senders[sender](path);
      if (path === "/whole") await text(await answer);
      if (path === "/part") void text(await answer);
      await turn();
    }
    const canceled = once(job.signal, "abort");
    yield 0;
    await canceled;
  },
});
