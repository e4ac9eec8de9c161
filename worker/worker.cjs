"use strict";
/**
 * Turns a Node.js program into a worker of a Tandem pool. Needs only Node.js 18.
 *
 *     import { serve } from "./worker.cjs";    // or require it
 *
 *     serve({
 *       resize: (arg) => ({ width: arg.width / 2 }),    // callers call it: it gets an argument and returns a result
 *       async *double(arg, job) {                       // callers open it: it can also read and yield messages
 *         for await (const n of job) yield n * 2;
 *       },
 *     });
 *
 * When a job is canceled, job.signal aborts. Pass it to what you await, and clean up in `finally`.
 */
const { once } = require("node:events");
const { Socket } = require("node:net");
const { inspect } = require("node:util");

/**
 * One run of an endpoint. It yields the messages of its caller. The reason of its signal says who canceled it, and why.
 * traceparent and baggage are the W3C headers of the job, and deadlineMs is how long its caller will wait.
 * jobId is the id that `node cancel` takes. node and caller are the names of the job's node and of its caller.
 * callerId is the id of the request or run that the job belongs to, or of the actor that has called.
 * @typedef {AsyncIterable<any> & {
 *   signal: AbortSignal, traceparent?: string, baggage?: string, deadlineMs?: number,
 *   jobId?: string, node?: string, caller?: string, callerId?: string
 * }} Job
 *
 * A generator function streams what it yields, and returns the result. Others only return it.
 * @typedef {(arg: any, job: Job) => unknown} Endpoint
 */

const maxFrame = 16 << 20;
const maxUnread = 1024; // Messages. With more, the worker stops reading, so the node cancels it by signals.

/** @param {Socket} input @param {any} call */
function begin(input, call) {
  /** @type {any[]} */
  const inbox = [];
  const control = new AbortController();
  let ended = false;
  let wake = () => {};
  async function* messages() {
    for (;;) {
      control.signal.throwIfAborted();
      if (inbox.length > 0) {
        const value = inbox.shift();
        input.resume();
        yield value;
      } else if (ended) {
        return;
      } else {
        await new Promise((resolve) => (wake = () => resolve(null)));
      }
    }
  }
  return {
    /** @type {Job} */
    job: {
      signal: control.signal, traceparent: call.traceparent, baggage: call.baggage, deadlineMs: call.deadline_ms,
      jobId: call.job_id, node: call.node, caller: call.caller, callerId: call.caller_id, [Symbol.asyncIterator]: messages,
    },
    /** @param {any} frame */
    hear(frame) {
      if (frame.end) ended = true;
      else if (inbox.push(frame.value) >= maxUnread) input.pause();
      wake();
    },
    /** @param {string} why */
    cancel(why) {
      control.abort(Object.assign(new Error(why), { name: "AbortError" }));
      wake();
    },
  };
}

/** @param {any} e */
function failure(e) {
  if (!(e instanceof Error)) return { frame: "error", type: typeof e, message: typeof e === "string" ? e : inspect(e) };
  return { frame: "error", type: e.name === "Error" ? e.constructor.name : e.name, message: e.message, trace: inspect(e) };
}

/** @param {Endpoint} endpoint */
const streams = (endpoint) => /Generator/.test(Object.prototype.toString.call(endpoint));

/**
 * Runs jobs, one after the other. The process exits when its node no longer needs it.
 * @param {Record<string, Endpoint>} endpoints
 */
function serve(endpoints) {
  if (!process.env.TANDEM_WORKER) {
    throw new Error("not started by a node: add the program to a pool, or test it with: node worker check COMMAND");
  }
  delete process.env.TANDEM_WORKER; // Programs that endpoints start must not inherit it.
  const input = new Socket({ fd: 3, readable: true, writable: false });
  const output = new Socket({ fd: 4, readable: false, writable: true });
  let current = { id: 0, ...begin(input, {}), done: Promise.resolve() };

  /** @param {object} frame */
  function send(frame) {
    const body = Buffer.from(JSON.stringify(frame));
    if (body.length > maxFrame) throw new RangeError(`the frame is ${body.length} bytes long, more than ${maxFrame}`);
    const size = Buffer.alloc(4);
    size.writeUInt32BE(body.length);
    return output.write(Buffer.concat([size, body]));
  }

  /** @param {any} call @param {Job} job */
  async function run({ id, endpoint, arg, mark }, job) {
    if (mark) process.stderr.write(mark + "\n"); // If the worker dies, the caller reads only what follows.
    let end;
    try {
      if (!Object.hasOwn(endpoints, endpoint)) throw new Error(`the worker has no endpoint ${endpoint}`);
      let value = await endpoints[endpoint](arg, job);
      if (streams(endpoints[endpoint])) value = await relay(id, /** @type {AsyncGenerator} */ (value), job.signal);
      end = { frame: "result", value: value ?? null };
    } catch (e) {
      end = failure(e);
    }
    if (job.signal.aborted) end = { frame: "canceled", trace: "trace" in end ? end.trace : undefined };
    current.id = 0; // What still comes for this job is dropped, so nothing waits to be read.
    input.resume();
    try {
      send({ id, ...end });
    } catch (e) {
      send({ id, ...failure(e) });
    }
  }

  /** @param {number} id @param {AsyncGenerator} values @param {AbortSignal} signal */
  async function relay(id, values, signal) {
    try {
      while (!signal.aborted) {
        const { done, value } = await values.next();
        if (done) return value;
        if (!send({ frame: "message", id, value: value ?? null })) await once(output, "drain", { signal });
      }
    } finally {
      await values.return(null); // Runs what it has in `finally`.
    }
  }

  /** @param {any} frame */
  function hear(frame) {
    if (frame.frame === "ping") {
      send({ frame: "pong" });
    } else if (frame.frame === "call") {
      input.resume();
      const { job, ...more } = begin(input, frame);
      current = { id: frame.id, job, ...more, done: run(frame, job) };
    } else if (frame.id === current.id && frame.frame === "message") {
      current.hear(frame);
    } else if (frame.id === current.id && frame.frame === "cancel") {
      current.cancel(`canceled by ${frame.canceller}: ${frame.reason}`);
    }
  }

  /** @type {Buffer[]} */
  let chunks = [];
  let size = 0;
  let need = 4; // Bytes of a frame, as far as its length is known.
  input.on("data", (chunk) => {
    chunks.push(chunk);
    size += chunk.length;
    while (size >= need) {
      const all = chunks.length > 1 ? Buffer.concat(chunks) : chunks[0];
      need = 4 + all.readUInt32BE();
      chunks = [all];
      if (size < need) return;
      hear(JSON.parse(all.toString("utf8", 4, need)));
      chunks = [all.subarray(need)];
      size -= need;
      need = 4;
    }
  });
  output.on("error", () => {}); // The node is gone, which also ends the input.
  input.on("close", () => {
    current.cancel("the node is gone");
    setTimeout(() => process.exit(), 1000);
    current.done.then(() => process.exit());
  });
  const names = Object.entries(endpoints).map(([name, endpoint]) => ({ name, streams: streams(endpoint) }));
  send({ frame: "hello", version: 1, endpoints: names });
}

module.exports = { serve };
