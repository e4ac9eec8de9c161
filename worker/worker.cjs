"use strict";
/**
 * Turns a Node.js program into a worker of a Tandem pool. Needs only Node.js 18 or later.
 *
 *     import { serve } from "./worker.cjs";    // or require it
 *
 *     serve({
 *       resize: (arg) => ({ width: arg.width / 2 }),    // Callers call it: it gets an argument and returns a result.
 *       async *double(arg, job) {                       // Callers open it: it can also read and yield messages.
 *         for await (const n of job) yield n * 2;
 *       },
 *     });
 *
 * Values are JSON. Integers beyond Number.MAX_SAFE_INTEGER are BigInts; a number of that size is written with
 * E0 after its digits, and stays a number. An endpoint may also return or yield a Buffer. A value that JSON would
 * lose, such as a Map, a Set or NaN, fails the job with an error that names the field.
 *
 * What an endpoint writes to the console, or to process.stdout or process.stderr, belongs to its job. Beside a job of
 * another owner, that holds only for what the endpoint awaits, because its timers and listeners may serve both.
 *
 * When a job is canceled, job.signal aborts, and a generator ends at its next yield. Pass the signal to what you await,
 * and clean up in `finally`. The worker stays if the job leaves no thread, timer, request, connection or process
 * behind. To know that, serve installs an async hook and wraps methods of Worker and Socket; see Tracker. The driver pg
 * takes no signal, so the worker cancels its queries; see Postgres.
 *
 * If the program catches SIGTERM or SIGINT, its jobs may return early. So none of them succeeds, and the worker retires.
 *
 * If the program has registered OpenTelemetry, the job's span and baggage are active in its endpoint; see inTrace.
 */

// A bundle that is an ES module has no require, and Node.js before 20.16 has no getBuiltinModule. Each require names its
// module, because some bundlers support no other form.
const builtin = process.getBuiltinModule ?? (() => undefined);
const { AsyncResource, asyncWrapProviders, createHook, executionAsyncId, executionAsyncResource } =
  builtin("node:async_hooks") ?? require("node:async_hooks");
const { constants, fchmodSync, fstatSync, openSync, readFileSync, statSync, writeSync } = builtin("node:fs") ?? require("node:fs");
const Module = builtin("node:module") ?? require("node:module");
const { Socket } = builtin("node:net") ?? require("node:net");
const { performance } = builtin("node:perf_hooks") ?? require("node:perf_hooks");
const { Readable } = builtin("node:stream") ?? require("node:stream");
const { setImmediate: nextTurn, setTimeout: sleep } = builtin("node:timers/promises") ?? require("node:timers/promises");
const { inspect } = builtin("node:util") ?? require("node:util");
const { Worker } = builtin("node:worker_threads") ?? require("node:worker_threads");

/**
 * One run of an endpoint. It yields the messages of its caller.
 * @typedef {AsyncIterable<any> & JobFields} Job
 */
/**
 * @typedef {object} JobFields
 * @property {AbortSignal} signal Aborts when the job is canceled. Its reason says by whom, and why.
 * @property {(reason: string) => void} retire Asks the node to replace this worker when its jobs have ended.
 * @property {(done: number, total?: number, text?: string) => void} progress Says how far the job is, in whole numbers.
 *   Its run shows the latest report.
 * @property {string} function The name of the endpoint.
 * @property {Date} [tick] The time for which a schedule has queued the run. A run by hand has none.
 * @property {number} attempt Counts the attempts of a run, from 1.
 * @property {number} retries How often the run may be repeated. The last attempt is retries + 1.
 * @property {After} [after] The run, list, batch or tree for which the run has waited.
 * @property {number} slot The number of this worker in its pool, from 0.
 * @property {string} [traceparent] The W3C header of that name.
 * @property {string} [tracestate] The W3C header of that name.
 * @property {string} [baggage] The W3C header of that name.
 * @property {number} [deadlineMs] How long the caller will wait.
 * @property {string} [jobId] The id that `tandem cancel` takes.
 * @property {string} [node] The name of the node that runs the job.
 * @property {string} [caller] The name of the caller.
 * @property {string} [token] Lets the job call others at $TANDEM_JOB_GATEWAY, if its pool has the setting `calls`.
 * @property {string} [callerId] The id of the request or run that the job belongs to, or of the calling actor.
 */
/**
 * @typedef {object} After
 * @property {string} id
 * @property {string} state How it has ended, like "ok", "error" or "canceled".
 * @property {string} [canceller]
 * @property {string} [reason]
 * @property {<T = any>() => Promise<T>} result That of the one run, or of the tree's root. It throws the first error.
 * @property {<T = any>() => Promise<T[]>} results Those of a list in its order, or of a batch or the descendants in a
 *   tree, the oldest first. It throws the first error.
 * @property {() => Promise<AfterError | undefined>} error That of the first run which has not succeeded.
 */
/** @typedef {Error & {id: string, state: string, type?: string, canceller?: string}} AfterError */
/**
 * A generator function streams what it yields, and returns the result. Other functions only return it, unless they
 * are marked with `stream`.
 * @typedef {(arg: any, job: Job) => unknown} Endpoint
 */
/**
 * An endpoint that remembers the type of its function for a typed client. The field exists only for the compiler, and
 * admits any object, so that marked endpoints can be assigned to each other.
 * @template E
 * @template [Streams=false]
 * @typedef {Endpoint & {"~marked"?: [E, Streams] | object}} Marked
 */

const maxFrame = 16 << 20; // Bytes of JSON in a frame, unless the node allows more.
const maxUnread = 1024; // Messages. With more, the worker stops reading, if the node has no flow control.
const maxText = 256 << 10; // Characters of an error's message or trace.
const maxBurst = 10; // So many reports of progress in 100 ms are sent at once. Of further ones, only the last is.

/** The number of this worker in its pool, from 0. No two live workers of a pool have the same slot. */
const slot = Number(process.env.TANDEM_WORKER_SLOT ?? 0);

/** Returns `job.after`. @param {any} call @param {() => AbortSignal} signal @returns {After} */
function afterOf(call, signal) {
  /** @param {any} line */
  const errorOf = ({ id, state, problem }) => {
    const error = new Error(`the earlier run ${id} has ended as ${state}: ${problem.detail}`);
    return Object.assign(error, { id, state, type: problem.error_type, canceller: problem.canceller });
  };
  /** @param {string} part */
  const values = async (part) => {
    const lines = await readAfter(call, part, signal());
    if (lines.at(-1)?.problem) throw errorOf(lines.at(-1));
    return lines.map((line) => line.result ?? null);
  };
  return Object.defineProperties(call.after, {
    result: { value: async () => (await values("result"))[0] },
    results: { value: () => values("results") },
    error: { value: async () => (call.after.state === "ok" ? [] : await readAfter(call, "error", signal())).map(errorOf)[0] },
  });
}

/** Asks the node about the work for which a run has waited. @param {any} call @param {string} part @param {AbortSignal} signal */
async function readAfter(call, part, signal) {
  if (call.after_problem) throw new Error(`read the results of earlier work: ${call.after_problem}`);
  const headers = { "Authorization": `Bearer ${call.after_token}` };
  const options = { agent: false, signal, headers };
  const http = builtin("node:http") ?? require("node:http");
  const request = http.get(`${call.after_url}?part=${part}`, options);
  const closed = new Promise((resolve) => request.on("close", resolve));
  const lines = [];
  let rest = "";
  try {
    const answer = await new Promise((resolve, reject) => request.on("response", resolve).on("error", reject));
    for await (const chunk of answer.setEncoding("utf8")) {
      if (answer.statusCode !== 200) throw new Error(`read the results of earlier work: ${chunk}`);
      const texts = chunk.split("\n");
      texts[0] = rest + texts[0];
      rest = texts.pop();
      for (const text of texts) lines.push(parse(text));
    }
  } catch (error) {
    throw signal.aborted ? signal.reason : error;
  } finally {
    request.destroy();
    await closed; // An open socket would be a leftover of the job.
  }
  const { end, problem } = lines.pop() ?? {};
  if (!end) throw new Error("read the results of earlier work: the answer of the node was cut off");
  if (problem) throw new Error([problem.detail, problem.hint].filter(Boolean).join("; "));
  return lines;
}

/** Throw it if the caller is at fault. A gateway answers with status 422 and the message. */
class BadRequest extends Error {}

/**
 * Throw it before any work, if the argument may be meant for another version of the endpoint.
 * A queued run then goes to other machines, and uses no retry. If none takes it, it fails as a BadRequest.
 */
class Mismatch extends BadRequest {}

/** Throw it to fail a run for good, even if the run has retries left. */
class NoRetry extends Error {}

/** Throw it to fail an attempt, and to choose the pause before the next one. The run needs a retry left. */
class Retry extends Error {
  /** @param {number} [delay] In milliseconds. Without it, the pause is the usual one. @param {string} [message] */
  constructor(delay, message = "the job has asked for another attempt") {
    super(message);
    if (delay !== undefined && !isCount(delay)) throw new RangeError(`the delay is ${delay}, but must be a number of milliseconds`);
    this.delay = delay;
  }
}

/** Throw it in a queued run to run again later. That is no failure, and neither needs nor uses up a retry. */
class Snooze extends Error {
  /** @param {number} delay In milliseconds. */
  constructor(delay) {
    super("the job has asked to snooze, which only a queued run can do: queue the work");
    if (!isCount(delay)) throw new RangeError(`the delay is ${delay}, but must be a number of milliseconds`);
    this.delay = delay;
  }
}

// Callers see these names as the types of errors, and bundlers rename classes.
for (const [value, type] of Object.entries({ BadRequest, Mismatch, NoRetry, Retry, Snooze })) {
  Object.defineProperty(type, "name", { value });
}

/** @param {unknown} n */
const isCount = (n) => typeof n === "number" && n >= 0 && n <= Number.MAX_SAFE_INTEGER;

// On the way through JSON.parse and JSON.stringify, a BigInt or a large number is a string with this prefix.
const bigPrefix = `bigint-${Math.random().toString(36).slice(2)}:`;

/**
 * Is like JSON.parse, but keeps large integers exact.
 * @param {string} text
 */
function parse(text) {
  if (!/[:,[]\s*-?\d{16}/.test(text)) return JSON.parse(text);
  let inString = false;
  const marked = text.replace(/\\.|"|(?<![\d.eE+-])-?\d{16,}(?![\d.eE])/g, (token) => {
    if (token === '"') inString = !inString;
    return inString || token === '"' || Number.isSafeInteger(Number(token)) ? token : `"${bigPrefix}${token}"`;
  });
  const isBig = (/** @type {unknown} */ v) => typeof v === "string" && v.startsWith(bigPrefix);
  return JSON.parse(marked, (_, v) => (isBig(v) ? BigInt(v.slice(bigPrefix.length)) : v));
}

/** @param {Uint8Array} bytes */
const base64 = (bytes) => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("base64");

/** Returns the name of a built-in type, also for a value from another realm. @param {unknown} value */
const kindOf = (value) => Object.prototype.toString.call(value).slice(8, -1);

/** Returns a view of value if that is a Uint8Array or an ArrayBuffer. @param {any} value @returns {Uint8Array | undefined} */
function bytesOf(value) {
  const kind = value?.[Symbol.toStringTag];
  if (kind === "Uint8Array") return value;
  return kind === "ArrayBuffer" ? new Uint8Array(value) : undefined;
}

/** Reports whether value makes its items only when it is read. @param {any} value */
const isLazy = (value) => !!value?.[Symbol.asyncIterator] || (!!value?.[Symbol.iterator] && typeof value.next === "function");

/**
 * Says what value is and what to do, if JSON would lose it. The TypeScript client has the same rules.
 * @param {any} value
 * @returns {string | undefined}
 */
function lossOf(value) {
  if (typeof value === "number") return Number.isFinite(value) ? undefined : `${value}; send null or a string`;
  if (typeof value === "symbol" || typeof value === "function") return `a ${typeof value}; send data`;
  if (typeof value !== "object" || value === null || Array.isArray(value)) return undefined;
  if (isLazy(value)) return "an iterator or a stream; collect its items in an array";
  if (value.constructor === Object && !value[Symbol.iterator]) return undefined;
  const kind = kindOf(value);
  if (kind === "Number" || kind === "String" || kind === "Boolean") return lossOf(value.valueOf());
  if (kind === "Map") return "a Map; convert it with Object.fromEntries";
  if (kind === "Set") return "a Set; convert it with Array.from";
  if (kind === "Promise") return "a Promise; await it";
  const fields = Object.keys(value).filter((key) => typeof value[key] !== "function");
  if (kind === "Error" && !fields.includes("message")) return "an Error; throw it, or send its message";
  if (fields.length > 0 || (kind === "Object" && !value[Symbol.iterator] && !hidesData(value))) return undefined;
  return `an instance of ${value.constructor?.name || kind} without public fields; convert it, or give it a toJSON method`;
}

/** Reports whether a class of value has getters or private fields. @param {object} value @returns {boolean} */
function hidesData(value) {
  const parent = Object.getPrototypeOf(value);
  if (!parent || !Object.getPrototypeOf(parent)) return false;
  const hasGetter = Object.values(Object.getOwnPropertyDescriptors(parent)).some((member) => member.get);
  return hasGetter || String(parent.constructor).includes("this.#") || hidesData(parent);
}

/** Reports whether JSON.stringify alone writes value correctly, which is much faster. @param {any} value */
function isPlain(value, depth = 0) {
  if (typeof value === "number") return Math.abs(value) <= Number.MAX_SAFE_INTEGER;
  if (typeof value !== "object") return typeof value === "string" || typeof value === "boolean" || value === undefined;
  if (value === null) return true;
  if (value.toJSON) return value instanceof Date && !Number.isNaN(value.getTime());
  if (depth > 100) return false; // It may be a cycle.
  if (Array.isArray(value)) return value.every((item) => isPlain(item, depth + 1));
  if (ArrayBuffer.isView(value) || lossOf(value)) return false;
  for (const key in value) {
    if (Object.prototype.hasOwnProperty.call(value, key) && !isPlain(value[key], depth + 1)) return false;
  }
  return true;
}

/**
 * Is like JSON.stringify, but writes BigInts as integers, large numbers with the mark E0, bytes as base64, and other
 * typed arrays as arrays. It throws a TypeError for what JSON would lose.
 * @param {unknown} value
 * @param {string} name What errors call the value.
 * @returns {string}
 */
function stringify(value, name) {
  if (isPlain(value)) return JSON.stringify(value) ?? "null";
  /** @type {{key: string, v: unknown}[]} The objects around the current field. */
  const path = [];
  const text = JSON.stringify(value, function (key, v) {
    while (path.length > 0 && path.at(-1)?.v !== this) path.pop();
    const original = this[key]; // v has been through toJSON.
    const bytes = bytesOf(original);
    if (bytes) return base64(bytes);
    if (typeof v === "bigint") return bigPrefix + v;
    if (typeof v === "function" && path.length > 0 && !Array.isArray(this)) return undefined; // A method is no data.
    if (ArrayBuffer.isView(v) && "length" in v) v = Array.from(/** @type {any} */ (v));
    const loss = v === null && original && kindOf(original) === "Date" ? "an invalid Date; send null" : lossOf(v);
    if (loss) {
      const steps = [...path, { key }].slice(1).map(({ key }) => (/^\d+$/.test(key) ? `[${key}]` : `.${key}`));
      throw new TypeError(`cannot send ${name}${steps.join("")} as JSON: it is ${loss}`);
    }
    if (typeof v === "object") path.push({ key, v });
    return Number.isInteger(v) && !Number.isSafeInteger(v) && Math.abs(v) < 1e21 ? `${bigPrefix}${v}E0` : v;
  });
  return text?.replace(new RegExp(`"${bigPrefix}([-E\\d]+)"`, "g"), "$1") ?? "null";
}

/** @param {number} length @param {number} limit */
function checkLength(length, limit) {
  if (length > limit) throw new RangeError(`the value is ${length} bytes long, more than ${limit}`);
}

/**
 * Returns the members of a frame that reports e.
 * @param {any} e
 * @param {boolean} [isDone] Whether the endpoint has succeeded, and e is from after that.
 */
function failure(e, isDone = false) {
  const [type, message, trace] = e instanceof Error
    ? [e.name === "Error" ? e.constructor.name : e.name, e.message, inspect(e).slice(0, maxText)]
    : [typeof e, typeof e === "string" ? e : inspect(e)];
  const code = e instanceof BadRequest ? "bad_request" : undefined;
  const mismatch = e instanceof Mismatch || undefined;
  const interrupted = (e instanceof Error && Reflect.get(e, Symbol.for("tandem.interrupted"))) || undefined; // The client sets it.
  const members = { type: String(type), message: String(message).slice(0, maxText), trace, snooze: e instanceof Snooze || undefined, code };
  const delay = (e instanceof Retry || e instanceof Snooze) && e.delay !== undefined ? Math.max(1, Math.ceil(e.delay)) : undefined;
  const noRetry = e instanceof NoRetry || undefined;
  return "," + JSON.stringify({ ...members, mismatch, interrupted, done: isDone || undefined, no_retry: noRetry, retry_ms: delay }).slice(1, -1);
}

/** The first SIGTERM or SIGINT that the program has caught. Its jobs may then return early, so none of them succeeds. */
let stopSignal = "";

function signalError() {
  return Object.assign(new Error(`the job may have been cut short: its process got ${stopSignal}`), { name: "Signal" });
}

/**
 * Sets stopSignal, and calls onStop, when the program catches that signal. A listener keeps a signal from ending the
 * process, so ours exists only beside one of the program. It leaves before the others run, because some count them.
 * @param {NodeJS.Signals} name
 * @param {() => void} onStop
 */
function watchSignal(name, onStop) {
  const note = () => {
    if (stopSignal) return;
    stopSignal = name;
    onStop();
  };
  const listen = () => stopSignal || process.listeners(name).includes(note) || process.prependOnceListener(name, note);
  if (process.listenerCount(name) > 0) listen();
  process.on("newListener", (event, listener) => event === name && listener !== note && listen());
  process.on("removeListener", (event) => {
    if (event === name && process.listeners(name).every((listener) => listener === note)) process.removeListener(name, note);
  });
}

const takenBit = 0o1000; // In the mode of the pipe for calls; see "Launchers" in the protocol.

/** Reports whether fd is a pipe or a socket. Node.js puts its event loop on the first free descriptor. @param {number} fd */
function isChannel(fd) {
  const stats = fstatSync(fd);
  return stats.isFIFO() || stats.isSocket();
}

/** Returns the directory in /proc with the descriptors of the launcher that the node has started, if there is one. */
function findLauncher() {
  let found;
  try {
    for (let pid = "self"; ; ) {
      pid = /^PPid:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "latin1"))?.[1] ?? "0";
      if (!/(^|\0)TANDEM_WORKER=/.test(readFileSync(`/proc/${pid}/environ`, "latin1"))) return found;
      const [calls, answers] = [3, 4].map((fd) => statSync(`/proc/${pid}/fd/${fd}`, { throwIfNoEntry: false }));
      // The outermost one counts, because a launcher below it may have pipes of its own with these numbers.
      if (calls?.isFIFO() && answers?.isFIFO() && calls.ino !== answers.ino) found = `/proc/${pid}/fd`;
    }
  } catch { // The system has no /proc, or the search has reached the node's own processes, which may be unreadable.
    return found;
  }
}

/** Returns the descriptors for calls and answers. Launchers such as npm and tsx keep them open, but do not pass them on. */
function openChannel() {
  let mode = 0;
  try {
    if (isChannel(3) && isChannel(4)) return [3, 4];
    const launcher = findLauncher();
    if (!launcher) throw new Error("/proc shows no launcher that has them");
    mode = statSync(`${launcher}/3`).mode;
    const { O_NONBLOCK, O_RDONLY, O_WRONLY } = constants;
    return [openSync(`${launcher}/3`, O_RDONLY | O_NONBLOCK), openSync(`${launcher}/4`, O_WRONLY | O_NONBLOCK)];
  } catch (cause) {
    refuseIfTaken(mode); // In a pool with `user`, a pipe that is taken cannot be opened.
    throw launcherError(cause);
  }
}

/** @param {unknown} cause */
function launcherError(cause) {
  return new Error("the launcher of this program must pass on descriptors 3 and 4; start the worker without npm, npx or the "
    + "command tsx, as in: node worker.js, or node --import tsx worker.ts", { cause });
}

/** @param {number} mode That of the pipe for calls. */
function refuseIfTaken(mode) {
  if (mode & takenBit) {
    throw new Error("another process already is this worker: call serve only once, not in a program that the worker starts, "
      + "and not under a launcher that restarts it, such as tsx watch");
  }
}

/** Makes this process the only worker on a channel. To its children, a worker looks like a launcher. @param {number} calls */
function takeChannel(calls) {
  const { mode } = fstatSync(calls);
  refuseIfTaken(mode);
  try {
    fchmodSync(calls, (mode & 0o777) | takenBit);
  } catch {
    // In a pool with `user`, the pipe belongs to the node, which sets the bit before the first job.
  }
}

/** The two descriptors of a worker. */
class Connection {
  /** @param {(frame: any, size: number) => void} receive Gets each frame, with raw bytes as its arg and value. */
  constructor(receive) {
    const [calls, answers] = openChannel();
    takeChannel(calls);
    try {
      this.input = new Socket({ fd: calls, readable: true, writable: false });
      this.output = new Socket({ fd: answers, readable: false, writable: true });
    } catch (cause) {
      throw launcherError(cause);
    }
    this.output.on("error", () => {}); // The node is gone, which also ends the input.
    const parser = Connection.parser(receive);
    let need = parser.next().value;
    /** @type {Buffer | undefined} What the parser needs next, if that spans chunks. None of them is kept. */
    let whole;
    let filled = 0;
    this.input.on("data", (/** @type {Buffer} */ chunk) => {
      let at = 0;
      if (whole) {
        at = chunk.copy(whole, filled);
        if ((filled += at) < need) return;
        need = parser.next(whole).value;
      }
      while (chunk.length - at >= need) need = parser.next(chunk.subarray(at, (at += need))).value;
      whole = at < chunk.length ? Buffer.allocUnsafe(need) : undefined;
      filled = whole ? chunk.copy(whole, 0, at) : 0;
    });
  }

  /**
   * Yields how many bytes it needs next, and takes them.
   * @param {(frame: any, size: number) => void} receive
   * @returns {Generator<number, never, Buffer>}
   */
  static *parser(receive) {
    for (;;) {
      const body = yield (yield 4).readUInt32BE();
      let frame;
      try {
        frame = parse(body.toString());
      } catch (e) { // The value has large integers and too many levels.
        frame = JSON.parse(body.toString());
        frame.arg = frame.value = new BadRequest(`Node.js cannot decode the value: ${e}`);
      }
      if (frame.bytes !== undefined) frame.arg = frame.value = yield frame.bytes;
      receive(frame, body.length + (frame.bytes ?? 0));
    }
  }

  /**
   * Sends a frame, and returns its size.
   * @param {string} json
   * @param {Uint8Array} [raw]
   */
  write(json, raw) {
    const length = Buffer.byteLength(json);
    const frame = Buffer.allocUnsafe(4 + length + (raw?.length ?? 0));
    frame.writeUInt32BE(length);
    frame.write(json, 4);
    if (raw) frame.set(raw, 4 + length);
    this.output.write(frame);
    return frame.length - 4;
  }
}

const owner = Symbol("the run that has caused an async resource");

/** @returns {Run | undefined} */
const currentRun = () => /** @type {any} */ (executionAsyncResource())[owner];

/** Calls action, and makes run the owner of what it starts. @param {Run | undefined} run @param {() => any} action */
const runAs = (run, action) => Object.assign(new AsyncResource("Tandem"), { [owner]: run }).runInAsyncScope(action);

/** @type {Set<string>} The first two owners of this worker's jobs. The schedule of an app is no user. */
const users = new Set();

/** Records which runs work beside one of another owner, now that run begins. @param {Run} run @param {Iterable<Run>} others */
function noteOwner(run, others) {
  if (users.size < 2 && !run.ownerName.startsWith("app:")) users.add(run.ownerName);
  for (const other of others) {
    if (other.ownerName === run.ownerName) continue;
    // With one user, the job of an app keeps its tag, which hides its late text.
    for (const one of [run, other]) one.hasMetOthers = users.size > 1 || users.has(one.ownerName);
  }
}

/** @param {Run} run */
const frameName = (run) => `job ${run.id}`;

/** Awaits action in a function that stack traces show under the name of run. @param {Run} run @param {() => any} action */
const inFrameOf = (run, action) => Object.defineProperty(async () => await action(), "name", { value: frameName(run) })();

/**
 * Reports whether the calling code is the endpoint of run, or is awaited by that alone. An async stack trace tells,
 * because it ends at a promise that has no awaiter, or several.
 * @param {Run} run
 */
function servesOnly(run) {
  const { prepareStackTrace, stackTraceLimit } = Error;
  try { // Reflect.set does not throw if the program has frozen Error.
    Reflect.set(Error, "stackTraceLimit", Infinity);
    Reflect.set(Error, "prepareStackTrace", (/** @type {Error} */ _, /** @type {unknown} */ sites) => sites);
    const sites = /** @type {unknown} */ (new Error().stack);
    return Array.isArray(sites) && sites.some((site) => site.getFunctionName() === frameName(run));
  } finally {
    Reflect.set(Error, "stackTraceLimit", stackTraceLimit);
    Reflect.set(Error, "prepareStackTrace", prepareStackTrace);
  }
}

/** Returns the run that may read what the calling code prints; see the feature "owners" in the protocol. */
function printingRun() {
  const run = currentRun();
  return run?.hasMetOthers && !servesOnly(run) ? undefined : run;
}

// pino writes to descriptor 1 itself, where its text gets no tag, unless process.stdout has a method write of its own.
if (process.env.TANDEM_WORKER_OUTPUT) process.stdout.write = process.stdout.write.bind(process.stdout);

/**
 * Writes all of data, and waits while the pipe is full.
 * @param {number} fd
 * @param {Uint8Array} data
 */
function writeAll(fd, data) {
  for (let at = 0; at < data.length; ) {
    try {
      at += writeSync(fd, data, at);
    } catch (e) { // A child process may have made the pipe nonblocking.
      if (/** @type {any} */ (e).code !== "EAGAIN") throw e;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1);
    }
  }
}

/** Writes the mark of a job, which must not get a tag. @param {string} mark */
function writeMark(mark) {
  try {
    writeAll(2, Buffer.from(mark + "\n"));
  } catch {
    // The program has closed its standard error.
  }
}

/**
 * Makes standard output and error synchronous. Node.js would otherwise keep what a full pipe does not take, without a
 * limit, and lose it in a crash. It says whose text it is, also after a job's end; see "Output of jobs" in the protocol.
 */
function prepareOutput() {
  const { TANDEM_WORKER_OUTPUT: secret, TANDEM_WORKER_PIPES: pipes = "" } = process.env;
  delete process.env.TANDEM_WORKER_OUTPUT;
  delete process.env.TANDEM_WORKER_PIPES;
  const room = (process.platform === "linux" ? 4096 : 512) - (secret?.length ?? 0) - 32; // Bytes of text after one tag.
  for (const out of /** @type {any[]} */ ([process.stdout, process.stderr])) {
    out._handle?.setBlocking?.(true);
    if (!secret || !pipes.split(",").includes(String(fstatSync(out.fd, { bigint: true }).ino))) continue;
    out._writev = null;
    out._write = (/** @type {any} */ chunk, /** @type {BufferEncoding} */ encoding, /** @type {any} */ done) => {
      const [run, data] = [printingRun(), typeof chunk === "string" ? Buffer.from(chunk, encoding) : chunk];
      try {
        for (let at = 0; at < data.length; at += room) {
          const piece = data.subarray(at, at + room);
          writeAll(out.fd, Buffer.concat([Buffer.from(`${secret}>${run?.id ?? 0} ${piece.length}\n`), piece]));
        }
      } catch (e) {
        return done(e);
      }
      return done();
    };
  }
}

/** Knows what jobs have started and what of it still runs. */
class Tracker {
  constructor() {
    /** @type {Map<unknown, {run: Run, runs: () => unknown, resource?: any, stop?: (isLate: boolean) => void}>} */
    this.work = new Map(); // By async id, or by a key of its own.
    this.pruneAt = 64;
    void process.stdout, process.stderr; // Node.js opens them at their first use, which must not be in a job.
    createHook({
      init: (id, type, _, /** @type {any} */ resource) => {
        const run = currentRun();
        if (run === undefined) return;
        resource[owner] = run;
        if (type !== "PROMISE" && run.tracked) this.add(id, type, run, resource);
      },
      after: (id) => {
        if (this.work.size > 0 && !this.work.get(id)?.resource) this.work.delete(id);
      },
    }).enable();
    this.watchThreads();
    this.watchSockets();
  }

  /** A connection from before the job, as to a database, counts while the job has borrowed it or is owed an answer. */
  watchSockets() {
    const { work } = this;
    const { ref, write } = Socket.prototype;
    Socket.prototype.ref = /** @this {any} */ function () { // A pool calls this when it hands out an idle connection.
      const run = currentRun();
      const handle = this._handle?._parent ?? this._handle; // TLS wraps the handle.
      if (run?.tracked && handle?.hasRef?.() === false) work.set(handle, { run, runs: () => !this.destroyed && handle.hasRef() });
      return ref.call(this);
    };
    if (process.env.TANDEM_KEY) return; // A message may need no answer, and a guess must not cost a key its state.
    /** @type {WeakMap<Socket, {read: number, turn: number, isOneWay: boolean}>} */
    const lastWrites = new WeakMap();
    Socket.prototype.write = function (/** @type {[any, any?, any?]} */ ...args) {
      const read = this.bytesRead;
      if (read > 0) { // Nobody waits for a peer that has never answered, or that gets messages in a row, such as logs.
        const run = currentRun();
        const [last, turn] = [lastWrites.get(this), executionAsyncId()];
        const isOneWay = last?.isOneWay || (last?.read === read && last.turn !== turn);
        lastWrites.set(this, { read, turn, isOneWay });
        if (isOneWay) work.delete(this);
        else if (run?.tracked) work.set(this, { run, runs: () => !this.destroyed && this.bytesRead === read });
      }
      return write.apply(this, args);
    };
  }

  /** A thread from before the job may work for it. After a message of the job, it counts until it is seen idle. */
  watchThreads() {
    const { work } = this;
    const { postMessage } = Worker.prototype;
    Worker.prototype.postMessage = function (/** @type {[any, any?]} */ ...args) {
      const run = currentRun();
      if (run?.tracked) {
        let since = this.performance.eventLoopUtilization();
        const runs = () => {
          const { idle, active } = this.performance.eventLoopUtilization(since);
          if (idle + active >= 1) since = this.performance.eventLoopUtilization();
          return this.threadId !== -1 && (idle < 1 || active > idle / 10);
        };
        work.set(`${run.id} ${this.threadId}`, { run, runs });
      }
      return postMessage.apply(this, args);
    };
  }

  /** @param {number} id @param {string} type @param {Run} run @param {any} resource */
  add(id, type, run, resource) {
    const isBuiltIn = type in asyncWrapProviders || /^(TickObject|Timeout|Immediate)$/.test(type);
    const isOfAddon = !isBuiltIn && !(resource instanceof AsyncResource); // Native code that works in a thread.
    if (type === "WORKER" || type.startsWith("FSREQ") || isOfAddon) {
      this.work.set(id, { run, runs: () => true }); // Until its callback has run.
    } else if (type.endsWith("REQUEST")) {
      this.work.set(id, { run, runs: () => resource.ondone }); // Synchronous calls of node:crypto have no callback.
    } else if (resource.hasRef) { // A timer, socket or process. Idle connections of a pool have no ref.
      const runs = () => !resource._destroyed && (resource.hasRef() || resource._repeat); // An interval needs no ref.
      this.work.set(id, { run, runs, resource });
    }
    if (this.work.size >= this.pruneAt) { // The new resource is spared, as it is not ready for questions.
      for (const [key, w] of this.work) {
        if (key !== id && (!w.runs() || (!w.run.tracked && !w.resource?.pid))) this.work.delete(key);
      }
      this.pruneAt = 64 + 2 * this.work.size;
    }
  }

  /**
   * Reports whether everything that run has started has ended.
   * @param {Run} run
   */
  isClean(run) {
    let clean = true;
    for (const [key, w] of this.work) {
      if (w.run === run && w.runs()) clean = false;
      else if (w.run === run || (!w.run.tracked && !w.resource?.pid)) this.work.delete(key);
    }
    return clean;
  }

  /**
   * Returns the ids of the child processes that other runs have started.
   * @param {Run} run
   * @returns {number[]}
   */
  others(run) {
    return [...this.work.values()].filter((w) => w.run !== run && w.resource?.pid).map((w) => w.resource.pid);
  }
}

/** Cancels the queries that canceled jobs have made with the driver pg. They would outlast even the worker. */
class Postgres {
  // The names of these fields depend on the version of pg.
  static active = (/** @type {any} */ client) => (client._queryQueue ? client._activeQuery : client.activeQuery);
  static queue = (/** @type {any} */ client) => client._queryQueue ?? client.queryQueue ?? [];
  static last = (/** @type {any} */ client) => Postgres.queue(client).at(-1) ?? Postgres.active(client);

  /** @param {Tracker} tracker */
  constructor(tracker) {
    this.work = tracker.work;
    const watch = (/** @type {any} */ { filename, exports }) => {
      if (filename?.endsWith("/pg/lib/client.js") && exports.prototype?.query) this.watchClients(exports.prototype);
      if (filename?.endsWith("/pg-pool/index.js") && exports.prototype?._release) this.watchPools(exports.prototype);
    };
    const { _cache, prototype } = /** @type {any} */ (Module);
    const { load } = prototype;
    Object.values(_cache ?? {}).filter(Boolean).forEach(watch);
    prototype.load = function (/** @type {any[]} */ ...args) { // A job may be the first to import the driver.
      const result = load.apply(this, args);
      watch(this);
      return result;
    };
  }

  /** The connections and timers of a pool belong to no job. A job's wait for a client counts. @param {any} pools */
  watchPools(pools) {
    const { work } = this;
    const { connect, _release } = pools;
    pools._release = function (/** @type {any[]} */ ...args) {
      work.delete(args[0]);
      return runAs(undefined, () => _release.apply(this, args));
    };
    pools.connect = function (/** @type {any} */ callback) {
      const [run, request] = [currentRun(), {}];
      if (run?.tracked) work.set(request, { run, runs: () => true });
      const receive = (/** @type {any} */ client) => { // It counts until the job returns it.
        if (work.delete(request) && run && client) work.set(client, { run, runs: () => !client._ending });
        return client;
      };
      if (!callback) return runAs(undefined, () => connect.call(this)).then(receive).finally(receive);
      return runAs(undefined, () => connect.call(this, (/** @type {any[]} */ ...args) => {
        receive(args[1]);
        runAs(run, () => callback(...args));
      }));
    };
  }

  /** Records each query as work of its job, with a way to stop it. @param {any} clients The prototype of pg's Client. */
  watchClients(clients) {
    const { work } = this;
    const { query } = clients;
    const cancel = this.cancel.bind(this);
    clients.query = function (/** @type {any[]} */ ...args) {
      const [run, before] = [currentRun(), Postgres.last(this)];
      // A callback would otherwise count for the job that has opened the connection.
      const result = query.apply(this, args.map((arg) => (typeof arg === "function" ? AsyncResource.bind(arg) : arg)));
      const made = Postgres.last(this);
      if (run?.tracked && made !== before && !this.pipeline) {
        const isCleanup = run.canceled;
        const runs = () => Postgres.active(this) === made || Postgres.queue(this).includes(made);
        const stop = (/** @type {boolean} */ isLate) => {
          if (Postgres.active(this) === made && (isLate || !isCleanup) && !/^\s*rollback/i.test(made.text)) cancel(this, run);
        };
        work.set(made, { run, runs, stop });
      }
      return result;
    };
  }

  /**
   * Asks the server to end the active query of a client. The connection counts as work of run until it is usable again.
   * @param {any} client
   * @param {Run} run
   */
  cancel({ connection, host, port, processID, secretKey }, run) {
    const { stream } = connection;
    if (stream.isPaused() || !(stream.remotePort || host.startsWith("/"))) return;
    const request = Buffer.alloc(16); // A CancelRequest.
    [16, 80877102, processID, secretKey].forEach((word, i) => request.writeInt32BE(word | 0, 4 * i));
    stream.pause(); // Until the server has acted, the request could hit the next query, which may be another job's.
    const socket = new Socket().on("error", () => {}).on("close", () => stream.resume());
    socket.connect(stream.remotePort ? { host: stream.remoteAddress, port: stream.remotePort } : { path: `${host}/.s.PGSQL.${port}` });
    socket.setTimeout(5000, () => socket.destroy()).resume().write(request);
    run.isSafe = false;
    process.off("unhandledRejection", Postgres.onUnhandled).on("unhandledRejection", Postgres.onUnhandled);
    if (this.work.has(connection)) return;
    const onReady = (/** @type {any} */ { status }) => {
      if (status === "E") return; // Later jobs cannot use the connection until the failed transaction has ended.
      this.work.delete(connection);
      connection.off("readyForQuery", onReady);
    };
    this.work.set(connection, { run, runs: () => !stream.destroyed });
    connection.on("readyForQuery", onReady);
  }

  /** A canceled query that nobody awaits must not end the process. @param {any} error @param {any} promise */
  static onUnhandled(error, promise) {
    const isExpected = error?.code === "57014" && promise[owner]?.canceled; // The code is query_canceled.
    if (!isExpected && process.listenerCount("unhandledRejection") === 1) throw error;
  }

  /**
   * Cancels the queries of a canceled job while it is tracked. Short ones may end by themselves, and cleanup has more time.
   * @param {Run} run
   * @param {number} graceMs
   */
  async stop(run, graceMs) {
    const late = performance.now() + graceMs / 3;
    await sleep(Math.min(50, graceMs / 4));
    while (run.tracked) {
      for (const w of this.work.values()) {
        if (w.run === run) w.stop?.(performance.now() > late);
      }
      await sleep(20);
    }
  }
}

let lastPause = 0; // When a generator last let the event loop turn.

/** The state of a job. */
class Run {
  /** @param {Connection} connection @param {any} call @param {boolean} binary Whether the endpoint wants Buffers. */
  constructor(connection, call, binary) {
    this.connection = connection;
    this.binary = binary;
    /** @type {number} */
    this.id = call.id;
    /** @type {string} */
    this.ownerName = (call.caller ?? "").split("/")[0];
    this.hasMetOthers = false; // Whether a job of another owner has run at the same time.
    /** @type {number} 0 if the node takes no raw bytes. */
    this.maxBytes = call.max_bytes ?? 0;
    /** @type {number} 0 if the node has no flow control. */
    this.window = call.window ?? 0;
    this.credit = this.window; // Bytes that the job may send.
    this.consumed = 0; // Bytes of messages that the job has read, and not yet returned as credit.
    /** @type {{value: unknown, size: number}[]} */
    this.inbox = [];
    /** @type {((value: unknown) => void)[]} */
    this.waiters = [];
    this.inputEnded = false;
    this.canceled = false;
    /** @type {Record<string, string> | undefined} The canceller and the reason, as attributes of a span. */
    this.cancelAttributes = undefined;
    this.isSafe = true; // Whether the job got errors only where it had to expect a cancel.
    this.over = false;
    this.tracked = true; // Whether the Tracker records what the job starts. The node may still ask after the job's end.
    /** @type {number | undefined} When the caller stops waiting, by performance.now. */
    this.deadline = call.deadline_ms && performance.now() + call.deadline_ms;
    this.waitUntil = 0; // How long a canceled job waits for what it has started, by performance.now.
    /** @type {AbortController | undefined} Made at its first use, because that is slow. */
    this.control = undefined;
    /** @type {object | undefined} The latest report, until it is sent. */
    this.progress = undefined;
    /** @type {unknown} Set while a timer is about to send that. */
    this.progressTimer = undefined;
    this.reports = 0; // See maxBurst.
    this.burstEnd = 0;
    this.scope = Object.assign(new AsyncResource("TandemJob"), { [owner]: this });
    const run = this;
    /** @type {Job} */
    this.job = {
      get signal() { return (run.control ??= new AbortController()).signal; },
      set signal(value) { Object.defineProperty(this, "signal", { value, writable: true }); },
      retire(reason) {
        connection.write(JSON.stringify({ frame: "retire", reason: String(reason).slice(0, maxText) }));
      },
      progress: (done, total, text) => this.report(done, total ?? 0, text ?? ""),
      attempt: call.attempt ?? 1, retries: call.retries ?? 0, after: call.after && afterOf(call, () => this.job.signal),
      slot, traceparent: call.traceparent, tracestate: call.tracestate, baggage: call.baggage, deadlineMs: call.deadline_ms,
      function: call.endpoint, tick: call.tick_ms ? new Date(call.tick_ms) : undefined,
      jobId: call.job_id, node: call.node, caller: call.caller, callerId: call.caller_id,
      [Symbol.asyncIterator]: () => this.messages(),
    };
    Object.defineProperty(this.job, "token", { value: call.token, writable: true }); // console.log leaves it out.
  }

  /** Sends progress, or puts it off; see maxBurst. @param {number} done @param {number} total @param {string} text */
  report(done, total, text) {
    if (!isCount(done) || !isCount(total)) throw new RangeError(`progress takes counts from 0, unlike ${done} of ${total}`);
    if (this.over) return;
    const now = performance.now();
    if (now > this.burstEnd) [this.reports, this.burstEnd] = [0, now + 100];
    this.progress = { done: Math.floor(done), total: Math.floor(total), text: String(text).slice(0, 256) };
    if (++this.reports <= maxBurst) return this.sendProgress();
    this.progressTimer ??= runAs(undefined, () => setTimeout(() => { // It is no leftover of the job.
      this.progressTimer = undefined;
      this.sendProgress();
    }, 100));
  }

  sendProgress() {
    if (this.progress) this.connection.write(JSON.stringify({ frame: "progress", id: this.id, value: this.progress }));
    this.progress = undefined;
  }

  /** Resolves at the next call of notify. */
  changed() {
    return new Promise((resolve) => this.waiters.push(resolve));
  }

  notify() {
    for (const resolve of this.waiters.splice(0)) resolve(null);
  }

  /** @param {any} frame A message, credit or cancel. @param {number} size */
  receive(frame, size) {
    if (frame.frame === "credit") {
      this.credit += frame.credit ?? 0;
    } else if (frame.frame === "cancel") {
      const { canceller, reason } = frame;
      this.cancelAttributes ??= { "tandem.cancel.origin": canceller, "tandem.cancel.canceller": canceller, "tandem.cancel.reason": reason };
      this.cancel(`canceled by ${frame.canceller}: ${frame.reason}`, frame.grace_ms ?? 0);
    } else if (frame.frame === "message" && frame.end) {
      this.inputEnded = true;
    } else if (frame.frame === "message") {
      if (this.inbox.push({ value: frame.value, size }) >= maxUnread && !this.window) this.connection.input.pause();
    }
    this.notify();
  }

  /** @param {string} why @param {number} graceMs */
  cancel(why, graceMs) {
    this.canceled = true;
    this.waitUntil = performance.now() + graceMs / 2;
    const control = (this.control ??= new AbortController());
    this.scope.runInAsyncScope(() => control.abort(Object.assign(new Error(why), { name: "AbortError" })));
    this.notify();
  }

  async *messages() {
    while (!this.over) {
      if (this.canceled) throw this.control?.signal.reason;
      const message = this.inbox.shift();
      if (message) {
        this.consumed += message.size;
        if (!this.window) {
          this.connection.input.resume();
        } else if (this.consumed >= this.window >> 1) {
          this.connection.write(`{"frame":"credit","id":${this.id},"credit":${this.consumed}}`);
          this.consumed = 0;
        }
        yield this.decode(message.value);
      } else if (this.inputEnded) {
        return;
      } else {
        await this.changed();
      }
    }
  }

  /** @param {unknown} value The argument or a message. */
  decode(value) {
    if (value instanceof BadRequest) throw value;
    if (!(value instanceof Buffer)) return value;
    if (!this.binary) return base64(value);
    return value.byteOffset % 8 === 0 ? value : Buffer.from(value); // A view such as Float32Array needs alignment.
  }

  /**
   * Returns the members and the raw bytes of a frame with that value.
   * @param {unknown} value
   * @param {string} name What errors call the value.
   * @returns {[string, Uint8Array?]}
   */
  encode(value, name) {
    const bytes = bytesOf(value);
    if (bytes && this.maxBytes) {
      checkLength(bytes.length, this.maxBytes);
      return [`,"bytes":${bytes.length}`, bytes];
    }
    const text = stringify(bytes ? base64(bytes) : value, name);
    const limit = Math.max(maxFrame - 80, Math.floor((this.maxBytes * 4) / 3) + 1024);
    if (text.length * 3 > limit) checkLength(Buffer.byteLength(text), limit);
    return [`,"value":${text}`];
  }

  /**
   * Sends the items of a generator or another iterable, and returns its result.
   * @param {any} source
   */
  async relay(source) {
    const { connection } = this;
    const items = source[Symbol.asyncIterator]?.() ?? source[Symbol.iterator]();
    const destroy = source instanceof Readable ? () => source.destroy() : undefined;
    if (destroy) this.job.signal.addEventListener("abort", destroy); // It may be silent for long.
    try {
      while (!this.canceled) {
        const { done, value } = await items.next();
        if (done) return value;
        const [members, raw] = this.encode(value instanceof Promise ? await value : value, "item");
        this.credit -= connection.write(`{"frame":"message","id":${this.id}${members}}`, raw);
        while (!this.canceled && (this.window ? this.credit <= 0 : connection.output.writableNeedDrain)) {
          await this.changed();
        }
        if (performance.now() > lastPause + 1) { // A generator that only computes would keep frames from being read.
          await nextTurn();
          await nextTurn(); // The first one may come before the event loop has looked for input.
          lastPause = performance.now();
        }
      }
    } finally {
      destroy?.();
      await items.return?.(null); // Runs what the generator has in `finally`.
    }
  }
}

/** Returns what the client of the package tandem-actors passes on from the job that calls it, if any does. */
function currentJob() {
  const run = currentRun();
  if (!run || run.over) return undefined;
  const { jobId, node, token, traceparent, tracestate, baggage, signal } = run.job;
  return { jobId, node, token, traceparent, tracestate, baggage, signal, deadline: run.deadline };
}

// The API of OpenTelemetry keeps what a program registers in a global, so this file needs no copy of it.
const telemetryKey = Symbol.for("opentelemetry.js.api.1");
const spanKey = Symbol.for("OpenTelemetry Context Key SPAN");
const headerGetter = { keys: Object.keys, get: (/** @type {any} */ headers, /** @type {string} */ name) => headers[name] };

/**
 * Calls action with the span and the baggage of a call as the active ones, if the program uses OpenTelemetry.
 * @param {{traceparent?: string, tracestate?: string, baggage?: string}} call
 * @param {() => void} action
 */
function inTrace({ traceparent, tracestate, baggage }, action) {
  const api = Reflect.get(globalThis, telemetryKey);
  if (!api?.context) return action();
  let context = api.context.active();
  try {
    watchSpans(api.trace);
    if (traceparent) context = context.setValue(spanKey, remoteSpan(traceparent)); // The propagator may have another format.
    context = api.propagation?.extract(context, { traceparent, tracestate, baggage }, headerGetter) ?? context;
  } catch {
    // Tracing must not fail a job.
  }
  api.context.with(context, action);
}

/** Returns the provider of spans that the program has registered, if any. */
function tracerProvider() {
  const proxy = Reflect.get(globalThis, telemetryKey)?.trace;
  return proxy?.getDelegate?.() ?? proxy;
}

/** Awaits what action returns, and ignores its failure. @param {() => unknown} action */
async function quietly(action) {
  try {
    await action();
  } catch {
    // The worker must exit all the same.
  }
}

let isExiting = false;

/**
 * Ends the process. If it uses OpenTelemetry, it first exports its last spans, and awaits the listeners of beforeExit,
 * which process.exit would skip, because programs shut down their other telemetry there.
 */
async function exit() {
  if (!Reflect.has(globalThis, telemetryKey)) process.exit(); // What a canceled job has left must not run any longer.
  if (isExiting) return;
  isExiting = true;
  setTimeout(() => process.exit(), 500); // A pool gives its workers a second to exit by default.
  await quietly(() => tracerProvider()?.shutdown());
  await Promise.all(process.listeners("beforeExit").map((listener) => quietly(() => listener.call(process, 0))));
  process.exit();
}

/** Returns a span that records nothing, and only is the parent of others. @param {string} traceparent */
function remoteSpan(traceparent) {
  const [, traceId, spanId, flags] = traceparent.split("-");
  const ids = { traceId, spanId, traceFlags: Number(`0x${flags}`), isRemote: true };
  /** @type {Record<string, () => unknown>} */
  const span = { spanContext: () => ids, isRecording: () => false };
  for (const name of ["setAttribute", "setAttributes", "addEvent", "addLink", "addLinks", "setStatus", "updateName", "recordException", "end"]) {
    span[name] = () => span;
  }
  return span;
}

/** @type {unknown} */
let watchedProvider;

/** Names the canceller on the spans that are open when their job is canceled. Later spans are cleanup. @param {any} provider */
function watchSpans(provider) {
  if (provider === watchedProvider) return;
  watchedProvider = provider;
  const tracers = Object.getPrototypeOf(provider.getTracer("tandem")); // An SDK takes no span processor after its start.
  const { startSpan } = tracers;
  if (!startSpan) return;
  tracers.startSpan = function (/** @type {unknown[]} */ ...args) {
    const span = startSpan.apply(this, args);
    const run = currentRun();
    if (!run || run.canceled || run.over || !span.isRecording()) return span;
    const { end } = span;
    span.end = (/** @type {unknown[]} */ ...time) => {
      if (run.cancelAttributes && span.isRecording()) span.setAttributes(run.cancelAttributes);
      return end.apply(span, time);
    };
    return span;
  };
}

const streamMark = Symbol.for("tandem.stream");

/**
 * Marks an endpoint that streams but is no generator function, such as a generator behind a wrapper:
 * `serve({ chat: stream(logged(chat)) })`. If it returns an iterable, or a promise of one, the caller gets the items.
 * Any other value is the result, and so are arrays, strings and bytes.
 * @template {(arg: any, job: Job) => any} E
 * @param {E} endpoint
 * @returns {Marked<E, true>}
 */
function stream(endpoint) {
  if (typeof endpoint !== "function") throw new TypeError("stream takes the function of an endpoint, not what it returns");
  return new Proxy(endpoint, { get: (target, key) => key === streamMark || Reflect.get(target, key) });
}

/** @param {any} endpoint */
const streams = (endpoint) => endpoint?.[streamMark] === true || kindOf(endpoint).includes("Generator");

const leaseMark = Symbol.for("tandem.lostAfter");

/**
 * Gives the runs of an endpoint a lease: `serve({ train: lostAfter("5m", train) })`. A run is killed and lost when no
 * registrar has confirmed its machine for that long. A run can override it.
 * @param {string} lease From "10s" to "6d", or "never" for none.
 * @template {(arg: any, job: Job) => any} E
 * @param {E} endpoint
 * @returns {Marked<E>}
 */
function lostAfter(lease, endpoint) {
  if (typeof lease !== "string" || typeof endpoint !== "function") {
    throw new TypeError('lostAfter takes a time like "5m" or "never", and then the function of an endpoint');
  }
  return marked(endpoint, leaseMark, lease);
}

const defaultsMark = Symbol.for("tandem.defaults");
const scheduleMark = Symbol.for("tandem.schedule");

/**
 * Sets options for the queued runs of an endpoint: `serve({ ocr: defaults({ retries: 3, timeout: "10m" }, ocr) })`.
 * A queued run starts again if a drain or a crash interrupts it. atMostOnce forbids that, and so do `retries: 0` and
 * `atLeastOnce: false`. atLeastOnce adds 25 retries after errors, and a lease of 45 seconds. The other options and
 * lostAfter override it.
 * Times are milliseconds, or texts like "5s". A run can override each option but prefetch, which says whether the node
 * may take short runs before workers are free.
 * @param {{atMostOnce?: boolean, atLeastOnce?: boolean, retries?: number,
 *   retryOn?: readonly ("error" | "timeout" | "drained" | "lost")[],
 *   retryDelay?: number | string, deployWait?: number | string, timeout?: number | string, requeueOnDrain?: boolean,
 *   prefetch?: boolean}} options
 * @template {(arg: any, job: Job) => any} E
 * @param {E} endpoint
 * @returns {Marked<E>}
 */
function defaults({ atMostOnce, atLeastOnce, retries, retryOn, retryDelay, deployWait, timeout, requeueOnDrain, prefetch, ...rest }, endpoint) {
  if (Object.keys(rest).length > 0 || !Number.isSafeInteger(retries ?? 0) || retryOn?.length === 0 || typeof endpoint !== "function") {
    throw new TypeError('defaults takes options like { retries: 3, retryOn: ["error"], retryDelay: "5s", timeout: "10m" }, '
      + "and then the function of an endpoint");
  }
  for (const [name, flag] of Object.entries({ atMostOnce, atLeastOnce, requeueOnDrain })) {
    if (typeof (flag ?? false) !== "boolean") throw new TypeError(`${name} is true or false`);
  }
  const time = (/** @type {number | string | undefined} */ t) => (typeof t === "number" ? `${t}ms` : t);
  return marked(endpoint, defaultsMark, {
    retries, retry_on: retryOn?.toString(), retry_delay: time(retryDelay), deploy_wait: time(deployWait), timeout: time(timeout),
    at_most_once: atMostOnce, at_least_once: atLeastOnce, requeue_on_drain: requeueOnDrain, prefetch,
  });
}

/**
 * Has the cluster queue a run of an endpoint at these times, with the argument null:
 * `serve({ cleanup: schedule({ cron: "0 3 * * *" }, cleanup) })`.
 * @param {{cron: string, timezone?: string, overlap?: "skip" | "wait" | "replace", unique?: string, expires?: string}} options
 *   timezone is UTC by default. overlap applies if the last run is still open, and is "skip" by default.
 *   With unique, it applies to any run with that text. expires is how long a run may wait, like "10m".
 * @template {(arg: any, job: Job) => any} E
 * @param {E} endpoint
 * @returns {Marked<E>}
 */
function schedule({ cron, timezone, overlap, unique, expires, ...rest }, endpoint) {
  if (Object.keys(rest).length > 0 || typeof cron !== "string" || typeof endpoint !== "function") {
    throw new TypeError("schedule takes { cron, timezone, overlap, unique, expires }, and then the function of an endpoint");
  }
  return marked(endpoint, scheduleMark, { cron, timezone, overlap, unique, expires });
}

/** @param {Endpoint} endpoint @param {symbol} mark @param {unknown} value @returns {Endpoint} */
function marked(endpoint, mark, value) {
  return new Proxy(endpoint, { get: (target, key) => (key === mark ? value : Reflect.get(target, key)) });
}

/** Returns the members of hello that come from marks. @param {Record<string, any>} endpoints */
function declarations(endpoints) {
  const marks = (/** @type {symbol} */ mark) =>
    Object.entries(endpoints).map(([name, endpoint]) => [name, endpoint?.[mark]]).filter(([, value]) => value !== undefined);
  const options = marks(defaultsMark);
  const schedules = marks(scheduleMark).map(([endpoint, given]) => ({ endpoint, ...given }));
  return { lost_after: Object.fromEntries(marks(leaseMark)), defaults: Object.fromEntries(options), schedules };
}

/** Reports whether value has items to stream, if an endpoint that streams returns it. @param {any} value */
function hasItems(value) {
  if (typeof value !== "object" || Array.isArray(value) || ArrayBuffer.isView(value)) return false;
  return !!(value?.[Symbol.asyncIterator] ?? value?.[Symbol.iterator]);
}

/**
 * Runs jobs: one after the other, or as many at once as the setting `concurrency` of the pool says. The process exits
 * when its node no longer needs it.
 * @param {Record<string, Endpoint>} endpoints
 * @param {{binary?: boolean}} [options] With binary, bytes from a caller arrive as a Buffer instead of base64 text.
 */
function serve(endpoints, { binary = false, ...rest } = {}) {
  const [unknown] = Object.keys(rest);
  if (unknown) throw new TypeError(`serve has no option ${unknown}; it takes { binary }`);
  if (!process.env.TANDEM_WORKER) {
    throw new Error("not started by a node: add the program to a pool, or test it with: tandem worker check COMMAND");
  }
  const declared = declarations(endpoints);
  delete process.env.TANDEM_WORKER; // Programs that endpoints start must not inherit it.
  Reflect.set(globalThis, Symbol.for("tandem.currentJob"), currentJob); // The client may not import this copy.
  /** @type {Map<number, Run>} */
  const runs = new Map();
  /** @type {Map<number, Run>} The latest jobs that have left something. A cancel may be on its way. */
  const unclean = new Map();
  const concurrency = Number(process.env.TANDEM_WORKER_CONCURRENCY ?? 1);
  prepareOutput();
  const tracker = new Tracker();
  const postgres = new Postgres(tracker);
  const connection = new Connection((frame, size) => {
    if (frame.frame === "ping") {
      connection.write('{"frame":"pong"}');
    } else if (frame.frame === "call") {
      inTrace(frame, () => { // The scope of the run keeps the trace, also for the listeners of its signal.
        const run = new Run(connection, frame, binary);
        noteOwner(run, runs.values());
        runs.set(run.id, run);
        const start = () => execute(run, frame);
        void run.scope.runInAsyncScope(concurrency > 1 ? () => inFrameOf(run, start) : start);
      });
    } else {
      runs.get(frame.id)?.receive(frame, size);
      const canceled = frame.frame === "cancel" ? runs.get(frame.id) ?? unclean.get(frame.id) : undefined;
      if (canceled) void postgres.stop(canceled, frame.grace_ms ?? 0);
      if (canceled?.over) void settle(canceled);
    }
  });

  /** Reports when a canceled job that has ended becomes clean. @param {Run} run */
  async function settle(run) {
    unclean.delete(run.id);
    while (!tracker.isClean(run)) await sleep(20);
    run.tracked = false;
    connection.write(JSON.stringify({ frame: "clean", id: run.id, others: tracker.others(run) }));
  }

  /** Calls the endpoint of a job, and sends the job's last frame. @param {Run} run @param {any} call */
  async function execute(run, { endpoint, arg, mark }) {
    if (mark) writeMark(mark); // If the worker dies, the caller reads only what follows.
    let kind = "result", members, raw, isDone = false;
    try {
      if (!Object.hasOwn(endpoints, endpoint)) throw new Error(`the worker has no endpoint ${endpoint}`);
      let value = /** @type {any} */ (await endpoints[endpoint](run.decode(arg), run.job));
      if (hasItems(value) && streams(endpoints[endpoint])) {
        value = await run.relay(value);
      } else if (isLazy(value) && !value.toJSON) { // The node has been told that this endpoint only has a result.
        if (value instanceof Readable) value.on("error", () => {}).destroy();
        throw new TypeError(`the endpoint ${endpoint} returned an iterator or a stream, but is no generator function; `
          + `mark it in the worker: serve({ ${endpoint}: stream(handler) })`);
      }
      if (stopSignal && !run.canceled) throw signalError(); // The endpoint may have returned early.
      isDone = true;
      [members, raw] = run.encode(value, "result");
    } catch (e) {
      [kind, members] = ["error", failure(e, isDone)];
    }
    if (run.canceled) await nextTurn(); // Work that only waits for promises goes on to its next timer or request.
    let clean;
    while (!(clean = tracker.isClean(run)) && performance.now() < run.waitUntil) await sleep(2);
    if (run.canceled) [kind, members, raw] = ["canceled", `,"safe":${run.isSafe}${kind === "error" ? members : ""}`, undefined];
    const others = tracker.others(run); // A result needs them too, because a cancel may be on its way.
    if (others.length > 0) members += `,"others":[${others}]`;
    run.sendProgress();
    run.over = true;
    run.inbox = [];
    run.notify();
    runs.delete(run.id);
    connection.input.resume(); // Messages that still come for this job are dropped.
    connection.write(`{"frame":"${kind}","id":${run.id},"clean":${clean}${members}}`, raw);
    if (connection.input.destroyed && runs.size === 0) runAs(undefined, exit);
    run.tracked = !clean && concurrency > 1;
    if (run.tracked && run.canceled) runAs(undefined, () => settle(run));
    else if (run.tracked) unclean.set(run.id, run);
    for (const old of unclean.values()) {
      if (unclean.size <= concurrency) break;
      old.tracked = false;
      unclean.delete(old.id);
    }
  }

  const retire = () => connection.write(JSON.stringify({ frame: "retire", reason: `it has got ${stopSignal}` }));
  watchSignal("SIGTERM", retire);
  watchSignal("SIGINT", retire);
  connection.output.on("drain", () => runs.forEach((run) => run.window || run.notify()));
  connection.input.on("close", () => {
    if (runs.size === 0) return void exit();
    void quietly(() => tracerProvider()?.forceFlush()); // A signal may come before the jobs have ended.
    for (const run of runs.values()) {
      run.cancel("the node is gone", 0);
      void postgres.stop(run, 1000);
    }
    setTimeout(() => process.exit(), 1000);
  });
  connection.write(JSON.stringify({
    frame: "hello", version: 1,
    features: ["clean", "concurrent", "flow", "binary", "ping", "tags", "owners", "numbers", "repeats", ...(concurrency > 1 ? ["settle"] : [])],
    endpoints: Object.entries(endpoints).map(([name, endpoint]) => ({ name, streams: streams(endpoint) })),
    ...declared,
  }));
}

module.exports = { serve, stream, lostAfter, defaults, schedule, slot, BadRequest, Mismatch, NoRetry, Retry, Snooze };
