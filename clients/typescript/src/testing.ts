// Unit tests without a cluster, for Node.js. docs/testing.md is the manual.

import { AsyncLocalStorage } from "node:async_hooks";

import type { Progress } from "./frames.js";
import { parse, stringify } from "./json.js";
import { offline, type Recorder } from "./offline.js";
import { checkOptions } from "./options.js";
import { idOf, type RunID } from "./queue.js";
import { newRunId } from "./start.js";

/** A run or a schedule that the tested code has asked for. */
export interface Queued {
  /** Like "actor/endpoint". For a program, it may be only the pool. */
  target: string;
  /** The argument, as a worker would read it. */
  arg: unknown;
  /** The options as they were given, with ids in place of runs. */
  options: Record<string, unknown>;
  /** The id of the run, or the name of the schedule. */
  id: string;
}

/** What the tested code has asked for. The rules of servers do not apply, so a duplicate is recorded, too. */
export interface Recorded {
  /** The runs from `start` and `startExec`, in order. None of them runs. */
  queued: Queued[];
  /** The schedules from `addSchedule`, in order. */
  scheduled: Queued[];
}

/** These are fields of a worker's job. */
export interface TestJobOptions {
  function?: string;
  /** From 1. */
  attempt?: number;
  /** By default, the attempt is the last one. */
  retries?: number;
  tick?: Date;
  /** The results of the work for which the run has waited, or its error. The state of an error is "error" by default. */
  after?: { results?: readonly unknown[]; error?: Error & { state?: string; canceller?: string } };
  /** That of the job and its run. Give two jobs the same one to test a retry. */
  id?: string;
  caller?: string;
  /** The messages of the caller. */
  input?: Iterable<unknown> | AsyncIterable<unknown>;
}

/** It can be passed to an endpoint as its job. */
export interface TestJob extends Recorded, AsyncIterable<unknown> {
  /** All that the endpoint has passed to `progress`. */
  reports: Progress[];
  /** The reason that it has passed to `retire`. */
  retired?: string;
  /** Aborts `signal`, as a real cancel does. */
  cancel(reason?: string, by?: string): void;
  signal: AbortSignal;
  progress(done: number, total?: number, text?: string): void;
  retire(reason: string): void;
  function: string;
  attempt: number;
  retries: number;
  tick?: Date;
  after?: {
    id: string;
    state: string;
    canceller?: string;
    reason?: string;
    result<T>(): Promise<T>;
    results<T>(): Promise<T[]>;
    error(): Promise<(Error & { id: string; state: string }) | undefined>;
  };
  slot: number;
  jobId: string;
  node: string;
  caller: string;
  callerId: string;
}

const own = new AsyncLocalStorage<Recorder>();
const entered = new Set<Recorder>();

// The handlers of a web server from before the test have no recorder of their own, and get the newest.
offline.recorder = () => own.getStore() ?? [...entered].at(-1);

/**
 * Calls test. Meanwhile, all clients of the process record new runs and schedules, and send nothing. Any other request,
 * such as `call`, `wait` or `cancel`, throws an Error.
 *
 * Import this module before the tested code. A client that finds no cluster then fails only when it needs one.
 */
export async function record(test: (recorded: Recorded) => unknown): Promise<Recorded> {
  return recording({ queued: [], scheduled: [] }, test);
}

/** Is like `record`, and gives test a job: `const { queued } = await withJob({ attempt: 2 }, (job) => ingest(arg, job))`. */
export async function withJob(options: TestJobOptions, test: (job: TestJob) => unknown): Promise<TestJob> {
  checkOptions("withJob", options, ["function", "attempt", "retries", "tick", "after", "id", "caller", "input"]);
  const { attempt = 1, retries = attempt - 1, tick, after, id = newRunId(), caller = "test", input = [] } = options;
  if (!(attempt >= 1 && attempt <= retries + 1)) throw new RangeError(`attempt counts from 1 to retries + 1, unlike ${attempt}`);
  const control = new AbortController();
  const job: TestJob = {
    queued: [], scheduled: [], reports: [], signal: control.signal,
    function: options.function ?? "", attempt, retries, tick, after: after && afterOf(after),
    slot: 0, jobId: id, node: "test", caller, callerId: id,
    cancel(reason = "", by = "test") {
      control.abort(Object.assign(new Error(`canceled by ${by}: ${reason}`), { name: "AbortError" }));
    },
    progress(done, total, text) {
      if (!isCount(done) || !isCount(total ?? 0)) throw new RangeError(`progress takes counts from 0, unlike ${done} of ${total}`);
      job.reports.push({ done: Math.floor(done), total: Math.floor(total ?? 0), text: text ?? "" });
    },
    retire(reason) {
      job.retired = reason;
    },
    [Symbol.asyncIterator]: () => messages,
  };
  const messages = (async function* () {
    for await (const message of input) {
      control.signal.throwIfAborted();
      yield message;
    }
  })();
  return recording(job, test);
}

const isCount = (n: unknown): boolean => typeof n === "number" && n >= 0 && n <= Number.MAX_SAFE_INTEGER;

function afterOf(after: NonNullable<TestJobOptions["after"]>): TestJob["after"] {
  checkOptions("after", after, ["results", "error"]);
  const { results = [], error } = after;
  const [id, json] = [newRunId(), stringify(results, "results")];
  const failure = error && Object.assign(error, { id, state: error.state ?? "error" });
  const all = <T>(): Promise<T[]> => (failure ? Promise.reject(failure) : Promise.resolve(parse(json) as T[]));
  return {
    id, state: failure?.state ?? "ok", canceller: error?.canceller, reason: error?.message,
    results: all,
    error: () => Promise.resolve(failure),
    async result<T>() {
      const values = await all<T>();
      if (values.length !== 1) throw new Error(`the test has given the job ${values.length} results: read them with results()`);
      return values[0] as T;
    },
  };
}

async function recording<T extends Recorded>(recorded: T, test: (recorded: T) => unknown): Promise<T> {
  const recorder = recorderFor(recorded);
  entered.add(recorder);
  try {
    await own.run(recorder, test, recorded);
  } finally {
    entered.delete(recorder);
  }
  return recorded;
}

/** Returns the id of a run, spelled as a cluster would answer. */
function canonicalId(id: string): string {
  const digits = id.replaceAll("-", "").toLowerCase();
  if (!/^[\da-f]{32}$/.test(digits)) throw new TypeError(`the id "${id}" is no UUID: pass one, such as that of newRunId()`);
  return digits.replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}

function recorderFor({ queued, scheduled }: Recorded): Recorder {
  return async ({ path: [kind, ...names], body }, given) => {
    const [name = "", endpoint = ""] = names;
    const options: Record<string, unknown> = { ...given };
    const bytes = body instanceof Blob ? new Uint8Array(await body.arrayBuffer()) : body;
    const arg = parse(typeof body === "string" ? body : stringify(bytes, "arg"));
    if (kind === "schedules") {
      const schedule = arg as { actor: string; endpoint: string; arg?: unknown };
      delete options.arg;
      scheduled.push({ target: `${schedule.actor}/${schedule.endpoint}`, arg: schedule.arg ?? null, options, id: name });
      return { name, owner: "test", timezone: "UTC", overlap: "skip", declared: false, paused: false, ...schedule };
    }
    for (const key of ["after", "afterTree"]) {
      const runs = options[key] as RunID | RunID[] | undefined;
      if (runs) options[key] = Array.isArray(runs) ? runs.map(idOf) : idOf(runs);
    }
    const id = canonicalId((options.id ?? options.runId ?? newRunId()) as string);
    queued.push({ target: names.join("/"), arg, options, id });
    return { id, state: "queued", actor: { name }, endpoint, by: "test", since: new Date().toISOString() };
  };
}
