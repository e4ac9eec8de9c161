// The middleware in the real Express, Fastify and Hono. A mock stands for the gateway.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { EventEmitter, once } from "node:events";
import fs from "node:fs";
import { Agent, createServer, request } from "node:http";
import { createRequire } from "node:module";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

import { Client, middleware, middlewareWith } from "tandem-actors";

import { eventually } from "./helpers.js";
import { serving, started } from "./mock.js";

const require = createRequire(import.meta.url);
const skip = !fs.existsSync(`${process.env.NODE_PATH}/hono`) && "needs Express, Fastify and Hono from .ci/typescript in $NODE_PATH";
const gone = "the visitor has left";
const cancelingWaits = middlewareWith({ cancelWaits: true });

async function listen(t, server) {
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${server.address().port}`;
}

/** Starts a gateway whose jobs run until they are canceled or finished. They are listed by their endpoints. */
async function startGateway(t) {
  const jobs = {};
  const line = (frame) => JSON.stringify(frame) + "\n";
  const url = await listen(t, createServer((request, response) => {
    const { pathname, searchParams } = new URL(request.url, "http://gateway");
    const name = pathname.split("/").at(-1);
    const json = (value) => response.writeHead(200, { "Content-Type": "application/json" }).end(JSON.stringify(value));
    if (request.method === "DELETE") {
      const reason = (jobs[name].reason = searchParams.get("reason"));
      jobs[name].end({ problem: { status: 409, code: "canceled", reason } });
      return json({});
    }
    if (name === "run") return json({ id: name, state: "queued" });
    const run = { id: "abcdef", state: "ok", result: "ok" };
    if (name === run.id) return json(run);
    response.writeHead(200, { "Content-Type": "application/x-ndjson" });
    if (name === "events") return response.end(line({ type: "started", context: run.id }) + line({ type: "end", run, result: "ok" }));
    response.write(line({ type: name === "stream" ? "started" : "heartbeat", context: name }));
    jobs[name] = { end: (frame) => response.end(line({ type: "end", ...frame })) };
  }));
  return { url, jobs, client: new Client({ url }), begun: (...names) => eventually(() => names.every((name) => jobs[name])) };
}

// Each returns a server with one route. handle gets the parsed body, and returns a value or an async iterable.
const frameworks = {
  Express(handle, used = middleware) {
    const express = require("express");
    return createServer(express().set("env", "test").use(used, express.json()).post("/", async (req, res) => {
      const value = await handle(req.body);
      if (value[Symbol.asyncIterator]) Readable.from(value).pipe(res);
      else res.json(value);
    }));
  },
  async Fastify(handle, used = middleware) {
    const app = require("fastify")().addHook("onRequest", used).post("/", async ({ body }) => {
      const value = await handle(body);
      return value[Symbol.asyncIterator] ? Readable.from(value) : value;
    });
    await app.ready();
    return app.server;
  },
  Hono(handle, used = middleware) {
    const app = new (require("hono").Hono)().use(used).onError((_, c) => c.text("failed", 500)).post("/", async (c) => {
      const value = await handle(await c.req.json());
      return value[Symbol.asyncIterator] ? new Response(ReadableStream.from(value)) : c.json(value);
    });
    return require("@hono/node-server").createAdaptorServer({ fetch: app.fetch });
  },
};

/** Sends a request, whose body comes after its headers. */
function visit(url, body = {}, agent = false) {
  const sent = request(url, { method: "POST", agent, headers: { "Content-Type": "application/json", "Expect": "100-continue" } });
  sent.on("continue", () => sent.end(JSON.stringify(body))).on("error", () => {});
  const status = new Promise((resolve) => sent.on("response", (answer) => {
    answer.on("error", () => {}).on("end", () => resolve(answer.statusCode)).resume();
  }));
  return { status, sent, leave: () => sent.destroy() };
}

for (const [name, serverOf] of Object.entries(frameworks)) {
  describe(name, { skip }, () => {
    const patterns = {
      "a call": [["a"], (client) => client.call("p/a")],
      "calls at once, after a timer": [["a", "b"], (client) => sleep(1).then(() => Promise.all([client.call("p/a"), client.call("p/b")]))],
      "a call with a signal of its own": [["a"], (client) => client.call("p/a", 1, { signal: new AbortController().signal })],
      "a map": [["a"], (client) => client.map("p/a", [1]).next()],
      "a silent stream": [["stream"], (client) => client.stream("p/stream")],
      "a generator that calls": [["a"], async function* (client) {
        for (let i = 0; i < 32; i++) yield Buffer.alloc(256 << 10); // The server waits for the connection to drain.
        yield await client.call("p/a");
      }],
    };
    for (const [what, [names, handle]] of Object.entries(patterns)) {
      test(`leaving cancels ${what}`, async (t) => {
        const { client, jobs, begun } = await startGateway(t);
        const { leave } = visit(await listen(t, await serverOf(() => handle(client))));
        await begun(...names);
        leave();
        for (const each of names) assert.equal(await eventually(() => jobs[each].reason), gone);
      });
    }

    for (const [what, used, outcome] of [["without options", middleware, "ok"], ["with no option set", middlewareWith({}), "ok"],
      ["with cancelWaits", cancelingWaits, gone]]) {
      test(`after leaving, wait and attach give "${outcome}" ${what}`, async (t) => {
        const { client, begun } = await startGateway(t);
        let seen;
        const { leave } = visit(await listen(t, await serverOf(async () => {
          const reason = (error) => error.reason ?? error;
          seen = [await client.call("p/a").catch(reason), await client.wait("abcdef").then((run) => run.state, reason),
            await client.attach("abcdef").then((job) => job.result()).catch(reason)];
          return {};
        }, used)));
        await begun("a");
        leave();
        assert.deepEqual(await eventually(() => seen), [gone, outcome, outcome]);
      });
    }

    test("after leaving, a call is refused, but a run and work without a parent begin", async (t) => {
      const { client, url, jobs, begun } = await startGateway(t);
      let seen;
      const { leave } = visit(await listen(t, await serverOf(async () => {
        const reason = (name) => client.call(name).catch((error) => error.reason);
        seen = [await reason("p/a"), await reason("p/b"), (await client.start("p/run", 1, { queue: true })).id,
          await new Client({ url, parent: false }).call("p/shared")];
        return {};
      })));
      await begun("a");
      leave();
      await begun("shared");
      jobs.shared.end({ result: 7 });
      assert.deepEqual([await eventually(() => seen), jobs.b], [[gone, gone, "run", 7], undefined]);
    });

    test("work goes on after a complete answer, also if the next request of the connection is left", async (t) => {
      const { client, jobs, begun } = await startGateway(t);
      const results = {};
      const url = await listen(t, await serverOf(({ job, waits }) => {
        results[job] = client.call(`p/${job}`);
        return waits ? results[job] : {};
      }));
      const agent = new Agent({ keepAlive: true, maxSockets: 1 });
      const first = visit(url, { job: "a" }, agent);
      assert.equal(await first.status, 200);
      const second = visit(url, { job: "b", waits: true }, agent);
      await begun("a", "b");
      assert.equal(second.sent.socket, first.sent.socket);
      second.leave();
      await eventually(() => jobs.b.reason);
      jobs.a.end({ result: 7 });
      assert.equal(await results.a, 7);
    });

    test("a failed request cancels its other calls", async (t) => {
      const { client, jobs, begun } = await startGateway(t);
      const { status } = visit(await listen(t, await serverOf(() => Promise.all([client.call("p/a"), client.call("p/b")]))));
      await begun("a", "b");
      jobs.a.end({ problem: { status: 500, code: "failed" } });
      assert.deepEqual([await status, await eventually(() => jobs.b.reason)], [500, "the request has failed with status 500"]);
    });
  });
}

test("a handler that reads the body by events stays in its request, and need not catch the cancel", async (t) => {
  const { client, jobs, begun } = await startGateway(t);
  let hasEnded;
  const { leave } = visit(await listen(t, createServer((req, res) => middleware(req, res, () => {
    req.resume().on("end", () => client.call("p/a").finally(() => (hasEnded = true)));
  }))));
  await begun("a");
  leave();
  await eventually(() => hasEnded);
  assert.equal(jobs.a.reason, gone);
});

test("the cancel need not be caught after a library has replaced process.emit, as signal-exit does", async (t) => {
  const { client, begun } = await startGateway(t);
  let hasEnded;
  const { leave } = visit(await listen(t, createServer((req, res) => middleware(req, res, () => {
    client.call("p/a").finally(() => (hasEnded = true));
  }))));
  await begun("a");
  process.emit = EventEmitter.prototype.emit;
  leave();
  await eventually(() => hasEnded);
});

test("the cancel of a pipeline need not be caught", async (t) => {
  const { client } = await startGateway(t);
  let isPiping, hasEnded;
  const { leave } = visit(await listen(t, createServer((req, res) => middleware(req, res, async () => {
    const job = await client.stream("p/stream");
    isPiping = true;
    await pipeline(job, res).finally(() => (hasEnded = true));
  }))));
  await eventually(() => isPiping);
  leave();
  await eventually(() => hasEnded);
});

for (const [name, answer, read] of [
  ["wait", () => {}, (client, options) => client.wait("abcdef", options)],
  ["attach", started, async (client, options) => (await client.attach("abcdef", options)).result()],
]) {
  test(`with cancelWaits, leaving ends ${name}, which need not be caught, and does not cancel the run`, async (t) => {
    const { client, requests } = await serving(t, [answer]);
    let reason;
    const { leave } = visit(await listen(t, createServer((req, res) => cancelingWaits(req, res, () => {
      read(client).catch((error) => {
        reason = error.reason;
        throw error;
      });
    }))));
    const { socket } = await eventually(() => requests[0]);
    process.emit = EventEmitter.prototype.emit;
    leave();
    await eventually(() => reason && socket.destroyed);
    assert.deepEqual([reason, requests.length], [gone, 1]);
  });

  test(`${name} outlasts a request that fails`, async (t) => {
    const { client, requests } = await serving(t, [answer]);
    const [control, own] = [new AbortController(), new Error("the test is over")];
    let outcome;
    const url = await listen(t, createServer((req, res) => cancelingWaits(req, res, async () => {
      outcome = read(client, { signal: control.signal }).catch((error) => error);
      await eventually(() => requests[0]);
      res.on("close", () => control.abort(own)).writeHead(504).end();
    })));
    await (await fetch(url)).text();
    assert.equal(await outcome, own);
  });
}

test("middlewareWith refuses what is no option", () => {
  for (const options of [{ cancelWait: true }, { cancelWaits: "false" }]) assert.throws(() => middlewareWith(options), /^TypeError: .*cancelWaits/);
});

test("a visitor may have left before the middleware", async (t) => {
  const { client } = await startGateway(t);
  let reason;
  const { leave } = visit(await listen(t, createServer((req, res) => {
    res.on("close", () => middleware(req, res, () => client.call("p/a").catch((error) => (reason = error.reason))));
    leave();
  })));
  assert.equal(await eventually(() => reason), gone);
});

test("other unhandled rejections still end the process", async (t) => {
  const { url } = await startGateway(t);
  const script = `const { Client, middleware } = require("tandem-actors");
    const raw = new Request("http://app", { signal: AbortSignal.abort() });
    middleware({ req: { raw }, res: new Response() }, () => new Client({ url: "${url}" }).call("p/a").finally(() => {
      setImmediate(() => Promise.reject(new Error("a bug")));
    }));`;
  const { status, stderr } = spawnSync(process.execPath, ["-e", script], { cwd: fileURLToPath(new URL(".", import.meta.url)) });
  assert.deepEqual([status, /^Error: a bug/m.test(stderr)], [1, true]);
});
