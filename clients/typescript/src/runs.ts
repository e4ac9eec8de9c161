// Runs: work that goes on while its client is away.

import { errorOf, type Exit, NotFound, TandemError, Timeout } from "./errors.js";
import type { Frame } from "./frames.js";
import type { Gateway, Request } from "./gateway.js";
import { type CancelOptions, Job } from "./job.js";
import { pageLeft, pageShown } from "./page.js";
import type { Parent } from "./parent.js";
import { sendStart } from "./start.js";
import { duration, onAbort, sleep, within } from "./waiting.js";
import { sendCancel } from "./work.js";

export type RunState = "queued" | "running" | "ok" | "error" | "canceled" | "deadline" | "lost" | "unknown";

/** The id of an actor. */
export interface ActorID {
  name: string;
  uuid: string;
  node: { name: string; uuid: string };
}

/** A run as the gateway describes it. Times are in the format of RFC 3339. */
export interface Run<Result = unknown> {
  id: string;
  state: RunState;
  actor: ActorID;
  endpoint: string;
  /** Who started it, and after a slash for whom. */
  by: string;
  label?: string;
  batch?: string;
  /** The earlier run of its batch whose job it does again. */
  repeats?: string;
  priority?: number;
  group?: string;
  /** The node that has the run. Its name is empty while the run waits at the registrars, and if it has ended there. */
  node?: ActorID["node"];
  since: string;
  begun?: string;
  ended?: string;
  canceller?: ActorID;
  /** Why it was canceled, what went wrong, or why a queued run is on hold. */
  reason?: string;
  exit_status?: number;
  /** Its page in the dashboard, if the gateway knows that address. Runs in a list have none. */
  link?: string;
  /** The start of the arguments, on one line. This and the rest are only for the run's owner and for admins. */
  summary?: string;
  arguments?: unknown;
  exit?: Exit;
  result?: Result;
  /** Whether the run had a result that is no longer kept. */
  result_gone?: boolean;
  /** Of a run in the state `error`. Lists do not have it. */
  error?: RunError;
}

/** Why a run has failed. */
export interface RunError {
  /** The type of the error in the language of the worker, such as KeyError. */
  type?: string;
  message: string;
  /** The actor in which it arose, as name@node. */
  source?: string;
  /** The stack trace. A very long one lacks its middle. */
  stack?: string;
}

/** One page of runs, the newest first. */
export interface RunList {
  runs: Run[];
  /** If there are more runs, pass this as `after` to get them. */
  next?: string;
  /** Why runs may be missing. */
  doubt?: string;
}

export interface RunFilter {
  /** `failed` stands for every end but `ok`. */
  state?: RunState | "failed" | readonly (RunState | "failed")[];
  label?: string;
  batch?: string;
  by?: string;
  /** A time, or how long ago, like "2h". */
  since?: Date | string;
  until?: Date | string;
  /** By default 100. */
  limit?: number;
  after?: string;
  signal?: AbortSignal;
}

export interface StartOptions {
  /** Returns at once, and lets the run wait for a worker. */
  queue?: boolean;
  /** A whole number. Of your queued runs, those with a higher one begin first. It implies `queue`. */
  priority?: number;
  /** Of your runs with this text, one works at a time. It implies `queue`. */
  group?: string;
  /** Cancels the older runs of the group. This run begins when their processes are gone. */
  replace?: boolean;
  /** How many runs of the batch may work at once. It implies `queue`. */
  atOnce?: number;
  /** One line of text by which to find the run again. */
  label?: string;
  /** A UUID of your choice. Canceling it cancels all runs that have it. */
  batch?: string;
  /** A repeated start with this key gets the first run. */
  key?: string;
  /** The id of the run, from `newRunId`. With it, `key` or `queue`, the client repeats a start whose answer is lost. */
  runId?: string;
  /** For how many milliseconds the run goes on while nobody is attached. By default until it is done. */
  unattended?: number;
  /** After how many milliseconds the run is canceled. By default 24 hours. Without queue, it also limits the start. */
  timeout?: number;
  /** For whom the client asks, in place of the client's own option. */
  onBehalfOf?: string | number | bigint;
  /** Ends the wait for the start, but not a run that has started. */
  signal?: AbortSignal;
}

export interface AttachOptions {
  /** Only values after this `seq` of an earlier job. */
  after?: number;
  /** Only so many of the values that exist already. For a program, lines. */
  tail?: number;
  /** With false, the job ends after the values that exist already. */
  follow?: boolean;
  /** For whom the job sends and cancels, in place of the client's own option. */
  onBehalfOf?: string | number | bigint;
  /** Leaves the run, which goes on. */
  signal?: AbortSignal;
}

export interface WaitOptions {
  /** After how many milliseconds to throw Timeout. The run goes on. */
  timeout?: number;
  signal?: AbortSignal;
}

/** A run, or its id. */
export type RunID = string | { id: string };

export function idOf(run: RunID): string {
  const id: unknown = typeof run === "string" ? run : run?.id;
  if (typeof id !== "string" || id === "") throw new TypeError("pass a run or its id");
  return id;
}

const isOver = (state: string): boolean => !["queued", "running", "unknown"].includes(state);

/** Sends a request that may wait long for its answer, so that it counts against the connections of a browser. */
export async function patiently<T>(gateway: Gateway, request: Request): Promise<T> {
  const free = await gateway.reserve(1, request);
  return gateway.json<T>(request).finally(free);
}

/** Returns the headers that say when a queued run may begin. Defaults need none. */
function orderHeaders({ priority = 0, group, replace, atOnce = 0 }: StartOptions): Record<string, string> {
  if (!Number.isInteger(priority) || !Number.isInteger(atOnce)) throw new TypeError("priority and atOnce are whole numbers");
  if (group !== undefined && (typeof group !== "string" || group === "")) throw new TypeError("group is empty, or no text");
  if (replace && group === undefined) throw new TypeError("replace needs a group");
  return {
    ...(priority !== 0 && { "X-Tandem-Priority": String(priority) }),
    ...(group !== undefined && { "X-Tandem-Group": encodeURIComponent(group) }),
    ...(replace && { "X-Tandem-Replace": "true" }),
    ...(atOnce !== 0 && { "X-Tandem-At-Once": String(atOnce) }),
  };
}

/** Sends a request that queues a run, and makes sure that the run has the order that options ask for. */
async function enqueue(gateway: Gateway, request: Request, options: StartOptions): Promise<Run> {
  const order = orderHeaders(options);
  if (Object.keys(order).length === 0) return sendStart(gateway, request, options.runId);
  const query = { ...request.query, ordered: true }; // A gateway of an earlier release refuses it, unlike the headers.
  const run = await sendStart<Run>(gateway, { ...request, query, headers: { ...request.headers, ...order } }, options.runId);
  if ((run.priority ?? 0) === (options.priority ?? 0) && run.group === options.group) return run;
  const detail = "the gateway has ignored the priority or the group";
  await cancel(gateway, run.id, { reason: detail });
  const hint = "upgrade the gateway, and let proxies pass on all headers that begin with X-Tandem";
  throw new TandemError({ code: "old-gateway", detail: `run ${run.id} was canceled, because ${detail}`, hint });
}

export async function start(gateway: Gateway, request: Request, parent: Parent, options: StartOptions): Promise<Run> {
  const { label, batch, key, unattended, timeout, signal, priority, group, atOnce } = options;
  const queue = options.queue || options.replace || [priority, group, atOnce].some((given) => given !== undefined);
  const headers = {
    ...request.headers,
    "Prefer": "respond-async",
    "X-Tandem-Unattended": duration(unattended, "unattended") ?? "forever",
    "X-Request-Timeout": duration(timeout, "timeout"),
    "X-Tandem-Queue": queue ? "true" : undefined,
    "X-Tandem-Label": label && encodeURIComponent(label),
    "X-Tandem-Batch": batch,
    "Idempotency-Key": key,
    "traceparent": parent.traceparent,
    "tracestate": parent.tracestate,
    "baggage": parent.baggage,
  };
  if (queue) return enqueue(gateway, { ...request, headers, signal }, options);
  const countsFrom = performance.now(); // Each attempt has the whole timeout, because the run needs that.
  const limits = { signal, silence: Infinity, countsFrom, deadline: countsFrom + (timeout ?? Infinity) };
  const free = await gateway.reserve(1, limits);
  return sendStart<Run>(gateway, { ...request, headers, ...limits }, options.runId).finally(free);
}

export function list(gateway: Gateway, { state, since, until, signal, ...rest }: RunFilter): Promise<RunList> {
  const time = (t?: Date | string): string | undefined => (t instanceof Date ? t.toISOString() : t);
  const query = { ...rest, state: state?.toString(), since: time(since), until: time(until) };
  return gateway.json({ method: "GET", path: ["runs"], query, signal });
}

/** How long one request waits for the end of a run. That is less than the silence which clients and proxies bear. */
const maxPoll = 20_000;

/** How long after its timeout wait still takes an answer. Even with a timeout of 0, it returns a run that is over. */
const waitSlack = 5000;

export async function wait<Result>(gateway: Gateway, id: string, options: WaitOptions): Promise<Run<Result>> {
  const { timeout = Infinity } = options;
  duration(timeout, "timeout");
  const deadline = performance.now() + timeout;
  const expired = (): Error =>
    new Timeout({ code: "deadline", detail: `the gateway at ${gateway.name} has not told of run ${id} in ${timeout} ms` });
  return within({ signal: options.signal, deadline: deadline + waitSlack }, expired, async (signal) => {
    for (; ; await sleep(100, signal)) {
      const query = { wait: duration(Math.max(0, Math.min(maxPoll, deadline - performance.now())), "timeout") };
      const run = await patiently<Run<Result>>(gateway, { method: "GET", path: ["runs", id], query, signal });
      if (isOver(run.state)) return run;
      if (performance.now() >= deadline) {
        throw new Timeout({ code: "deadline", detail: `run ${run.id} is still ${run.state} after ${timeout} ms` });
      }
    }
  });
}

/** Cancels a run, a batch or a request. It resolves when the work has ended, however long that takes. */
export async function cancel(gateway: Gateway, id: string, why: CancelOptions, signal?: AbortSignal): Promise<void> {
  try {
    await sendCancel(gateway, { signal, path: ["runs", id] }, why);
  } catch (error) {
    if (!(error instanceof NotFound)) throw error;
    await sendCancel(gateway, { signal, path: ["contexts", id] }, why);
  }
}

/** Reads the output of a run, and attaches again after the last frame if the connection is lost. */
export function attach<Value, Result>(gateway: Gateway, id: string, opts: AttachOptions): Promise<Job<Value, Result>> {
  async function* frames(_: AbortSignal, signal: AbortSignal): AsyncGenerator<Frame, void> {
    const free = await gateway.reserve(1, { signal });
    try {
      for (let { after, tail } = opts, pause = gateway.retries(signal); ; ) {
        await pageShown(signal);
        const [attempt, left] = [new AbortController(), pageLeft()]; // A page that was left must not count as attached.
        const undo = [signal, left].map((each) => onAbort(each, (reason) => attempt.abort(reason)));
        try {
          const [path, query] = [["runs", id, "events"], { after, tail, follow: opts.follow }];
          for await (const frame of gateway.frames({ method: "GET", path, query, signal: attempt.signal })) {
            if (frame.type === "end" && !frame.run) { // Only the connection has ended.
              const problem = { status: 502, detail: "the gateway has ended the stream", ...frame.problem };
              throw errorOf(problem.status === 429 ? { ...problem, begun: false } : problem);
            }
            if (frame.seq) [after, tail] = [frame.seq, undefined];
            if (frame.type === "started") pause = gateway.retries(signal);
            yield frame;
          }
          return;
        } catch (error) {
          if (!left?.aborted) await pause(error, true);
        } finally {
          for (const each of undo) each();
        }
      }
    } finally {
      free();
    }
  }

  return Job.open(gateway, {
    frames,
    cancel: (whole, why) => cancel(gateway, whole, why).then(() => ({})),
    isRun: true,
    signal: opts.signal,
    after: opts.after,
  });
}
