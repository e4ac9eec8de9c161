// Runs: work that goes on while its client is away.

import { errorOf, type Exit, NotFound, TandemError, Timeout } from "./errors.js";
import type { Frame, Progress } from "./frames.js";
import type { Gateway, Request } from "./gateway.js";
import { canceled, type CancelOptions, Job } from "./job.js";
import { bytesOf } from "./json.js";
import { ignoreUncaughtCancels, visitorLeft } from "./middleware.js";
import { pageLeft, pageShown } from "./page.js";
import { offline } from "./offline.js";
import { checkFilled } from "./options.js";
import { type Parent, parentHeader } from "./parent.js";
import { hasBackground, hasOrder, type QueuedRunOptions, withQueueOptions } from "./queue.js";
import { sendStart } from "./start.js";
import { duration, onAbort, sleep, within } from "./waiting.js";
import { type CancelAnswer, jsonRequest, type LogOptions, sendCancel } from "./work.js";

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
  /** The earlier run whose job it does again. */
  repeats?: string;
  /** Of a run that did not succeed: the run that repeats it, if the servers can tell. */
  retried_as?: string;
  priority?: number;
  group?: string;
  /** The number of its current attempt, from 1. It may be missing in the first. */
  attempt?: number;
  retries?: number;
  /** Its last 20 earlier attempts, the oldest first. */
  attempts?: Attempt[];
  /** When a delayed run, or its next attempt, may begin. */
  not_before?: string;
  expires?: string;
  unique?: string;
  /** The run or call whose job has started it. */
  parent?: string;
  /** The run, batch or tree for which it waits or has waited. */
  after?: string;
  /** The name of the schedule that has queued it. */
  schedule?: string;
  /** The time of that schedule for which it runs. */
  tick?: string;
  /** Whether the drain of its node has canceled it. */
  drained?: boolean;
  /** How its caller has written the arguments: `plain`, `go`, `go-durations`, or `tandem-values`. It may be absent. */
  format?: string;
  progress?: Progress;
  /** Why a queued run has not begun, if the servers can tell. */
  waits?: Wait;
  /** Only `wait` with `tree` returns this. */
  tree?: { open: number; failed: number; over: boolean };
  /** The node that has the run. Its name is empty while the run waits at the registrars, and if it has ended there. */
  node?: ActorID["node"];
  since: string;
  begun?: string;
  ended?: string;
  /** When an unknown run becomes lost, unless its node comes back. An outage of the servers delays that. */
  settles_at?: string;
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
  /** Why the result of a Python function cannot be given as plain JSON. `result_gone` is then set, too. */
  no_plain_json?: string;
  /** Of a run in the state `error`. Lists do not have it. */
  error?: RunError;
}

/** An earlier attempt of a run. Its state is `ok` if its job has snoozed. */
export interface Attempt extends Pick<Run, "node" | "begun" | "ended" | "state" | "reason" | "exit_status" | "drained"> {
  attempt: number;
}

/** Why a queued run has not begun. */
export interface Wait {
  cause: "busy" | "no_pool" | "group" | "paused" | "limit" | "delay" | "after" | "hold";
  /** The cause, for people. */
  text: string;
  /** The pool that is busy or missing, or whose machines are at their limit. */
  pool?: string;
  /** The run that must end first. */
  run?: string;
  /** The batch that is paused, is at its limit, or must end first. */
  batch?: string;
  /** When the delay ends. */
  until?: string;
}

/** What a cancel has done to the descendants of a run. */
export interface Descendants {
  canceled: number;
  goOn: number;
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
  /** The name of an app or a pool. Like endpoint, it has no index, so add state, label or since if the history is large. */
  actor?: string;
  /** The name of a function. */
  endpoint?: string;
  /** Only the tree of the run with this id. */
  tree?: string;
  /** A time, or how long ago, like "2h". */
  since?: Date | string;
  until?: Date | string;
  /** By default 100. */
  limit?: number;
  after?: string;
  signal?: AbortSignal;
}

export interface StartOptions extends QueuedRunOptions {
  /** Returns at once, and lets the run wait for a worker. */
  queue?: boolean;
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
  /**
   * The run is killed and counts as lost when its machine has been cut off for so many milliseconds. The default is that
   * of its function or machine, or else 15 minutes if the run may start again after a crash, is in a group, or is
   * queued for an entity.
   */
  lostAfter?: number | "never";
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
  /** Only the values of this attempt, from 1. */
  attempt?: number;
  /** Gets what a function has printed. Its values then have other numbers, so keep this option when you pass `after`. */
  onLog?: LogOptions["onLog"];
  /** Gets the latest progress when that has changed. */
  onProgress?: (progress: Progress) => void;
  /** Is called when an attempt has failed or snoozed, and the run goes on. The next attempt yields its values from the start. */
  onRetry?: () => void;
  /** For whom the job sends and cancels, in place of the client's own option. */
  onBehalfOf?: string | number | bigint;
  /** Leaves the run, which goes on. */
  signal?: AbortSignal;
}

export interface WaitOptions {
  /** Also waits for all descendants of the run. `tree.failed` of the result counts those that have not succeeded. */
  tree?: boolean;
  /** After how many milliseconds to throw Timeout. The run goes on. */
  timeout?: number;
  signal?: AbortSignal;
}

const isOver = (state: string): boolean => !["queued", "running", "unknown"].includes(state);

/** Sends a request that may wait long for its answer, so that it counts against the connections of a browser. */
export async function patiently<T>(gateway: Gateway, request: Request): Promise<T> {
  const free = await gateway.reserve(1, request);
  return gateway.json<T>(request).finally(free);
}

/** Returns the option lostAfter as the gateway takes it. */
export function leaseOf({ lostAfter }: StartOptions): string | undefined {
  return lostAfter === "never" || lostAfter === Infinity ? "never" : duration(lostAfter, "lostAfter");
}

/** Sends a request that queues a run, and makes sure that the run has the order that options ask for. */
async function enqueue(gateway: Gateway, request: Request, options: StartOptions): Promise<Run> {
  const run = await sendStart<Run>(gateway, request, options.runId);
  if (!hasOrder(options) || hasBackground(options)) return run; // A unique run may be older, with another order.
  if ((run.priority ?? 0) === (options.priority ?? 0) && run.group === options.group) return run;
  const detail = "the gateway has ignored the priority or the group";
  await cancel(gateway, run.id, { reason: detail });
  const hint = "let proxies pass on all headers that begin with X-Tandem";
  throw new TandemError({ code: "headers-lost", detail: `run ${run.id} was canceled, because ${detail}`, hint });
}

export async function start(gateway: Gateway, plain: Request, parent: Parent, options: StartOptions): Promise<Run> {
  if (bytesOf(plain.body)) plain = jsonRequest([...plain.path], plain.body); // A run keeps bytes as base64 text.
  const { label, batch, key, unattended, timeout, signal, priority, group, atOnce } = options;
  checkFilled({ key, batch });
  const request = withQueueOptions(plain, options);
  const queue = options.queue || hasBackground(options) || [priority, group, atOnce].some((option) => option !== undefined);
  const headers = {
    ...request.headers,
    "Prefer": "respond-async",
    "X-Tandem-Unattended": duration(unattended, "unattended") ?? "forever",
    "X-Request-Timeout": duration(timeout, "timeout"),
    "X-Tandem-Queue": queue ? "true" : undefined,
    "X-Tandem-Label": label && encodeURIComponent(label),
    "X-Tandem-Batch": batch,
    "Idempotency-Key": key,
    "X-Tandem-Parent": parentHeader(parent),
    "traceparent": parent.traceparent,
    "tracestate": parent.tracestate,
    "baggage": parent.baggage,
  };
  const query = { ...request.query, lost_after: leaseOf(options) };
  const recorder = offline.recorder?.();
  if (recorder) {
    signal?.throwIfAborted();
    return await recorder({ ...request, body: plain.body }, options) as Run;
  }
  if (queue) return enqueue(gateway, { ...request, query, headers, signal, deadline: gateway.queueDeadline() }, options);
  const countsFrom = performance.now(); // Each attempt has the whole timeout, because the run needs that.
  const limits = { signal, silence: Infinity, countsFrom, deadline: countsFrom + (timeout ?? Infinity) };
  const free = await gateway.reserve(1, limits);
  return sendStart<Run>(gateway, { ...request, query, headers, ...limits }, options.runId).finally(free);
}

export function list(gateway: Gateway, { state, since, until, signal, ...rest }: RunFilter): Promise<RunList> {
  const time = (t?: Date | string): string | undefined => (t instanceof Date ? t.toISOString() : t);
  const query = { ...rest, state: state?.toString(), since: time(since), until: time(until) };
  return gateway.json({ method: "GET", path: ["runs"], query, signal, deadline: gateway.briefDeadline() });
}

/** How long one request waits for the end of a run. That is less than the silence which clients and proxies bear. */
const maxPoll = 20_000;

/** How long after its timeout wait still takes an answer. Even with a timeout of 0, it returns a run that is over. */
const waitSlack = 5000;

/** Waits for the end of a run. Under a middleware with cancelWaits, it throws Canceled if the visitor leaves first. */
export async function wait<Result>(gateway: Gateway, id: string, parent: Parent, options: WaitOptions): Promise<Run<Result>> {
  const visit = parent.visit && visitorLeft();
  const control = new AbortController();
  const undo = [
    onAbort(options.signal, (reason) => control.abort(reason)),
    onAbort(visit, (reason) => control.abort(canceled(String(reason)))),
  ];
  try {
    return await poll(gateway, id, { ...options, signal: control.signal });
  } finally {
    for (const each of undo) each();
    if (visit?.aborted) ignoreUncaughtCancels();
  }
}

async function poll<Result>(gateway: Gateway, id: string, options: WaitOptions): Promise<Run<Result>> {
  const { timeout = Infinity } = options;
  const tree = options.tree || undefined;
  duration(timeout, "timeout");
  const deadline = performance.now() + timeout;
  const detail = `the gateway at ${gateway.name} has not told of run ${id} in ${timeout} ms`;
  const expired = (cause?: unknown): Error => new Timeout({ code: "deadline", detail }, { cause });
  return within({ signal: options.signal, deadline: deadline + Math.min(waitSlack, gateway.patience) }, expired, async (signal) => {
    const outage = gateway.outage(signal, deadline);
    for (; ; await sleep(100, signal)) {
      const query = { wait: duration(Math.max(0, Math.min(maxPoll, deadline - performance.now())), "timeout"), tree };
      let run: Run<Result>;
      try {
        run = await patiently(gateway, { method: "GET", path: ["runs", id], query, signal, isSentOnce: true });
      } catch (error) {
        if (await outage.endure(error)) continue;
        throw expired(error);
      }
      outage.end();
      if (isOver(run.state) && (!tree || run.tree?.over)) return run;
      if (performance.now() >= deadline) {
        const how = isOver(run.state) ? "still has open descendants" : `is still ${run.state}`;
        throw new Timeout({ code: "deadline", detail: `run ${run.id} ${how} after ${timeout} ms` });
      }
    }
  });
}

/** Cancels a run, a batch or a request. It resolves when the work has ended, however long that takes. */
export async function cancel(gateway: Gateway, id: string, why: CancelOptions, signal?: AbortSignal): Promise<CancelAnswer> {
  const { patience } = gateway;
  try {
    return await sendCancel(gateway, { signal, patience, path: ["runs", id] }, why);
  } catch (error) {
    if (!(error instanceof NotFound)) throw error;
    return sendCancel(gateway, { signal, patience, path: ["contexts", id] }, why);
  }
}

/** Reads the output of a run, and attaches again after the last frame if the connection is lost. */
export function attach<Value, Result>(gateway: Gateway, id: string, parent: Parent, opts: AttachOptions): Promise<Job<Value, Result>> {
  const patience = opts.follow === false ? gateway.patience : Infinity;

  async function* frames(_: AbortSignal, signal: AbortSignal): AsyncGenerator<Frame, void> {
    const free = await gateway.reserve(1, { signal });
    try {
      const outage = opts.follow === false ? undefined : gateway.outage(signal);
      for (let { after, tail } = opts, pause = gateway.retries(signal, Infinity, patience); ; ) {
        await pageShown(signal);
        const [attempt, left] = [new AbortController(), pageLeft()]; // A page that was left must not count as attached.
        const undo = [signal, left].map((each) => onAbort(each, (reason) => attempt.abort(reason)));
        try {
          const path = ["runs", id, "events"];
          const query = { after, tail, follow: opts.follow, attempt: opts.attempt, logs: opts.onLog && true };
          for await (const frame of gateway.frames({ method: "GET", path, query, patience, signal: attempt.signal })) {
            if (frame.type === "end" && !frame.run) { // Only the connection has ended.
              const problem = { status: 502, detail: "the gateway has ended the stream", ...frame.problem };
              throw errorOf(problem.status === 429 ? { ...problem, begun: false } : problem);
            }
            if (frame.seq) [after, tail] = [frame.seq, undefined];
            if (frame.type === "started") {
              tail = undefined; // Another tail would leave out what the run writes during an outage.
              pause = gateway.retries(signal, Infinity, patience);
              outage?.end();
            }
            if (frame.progress) opts.onProgress?.(frame.progress);
            if (frame.type === "retry") opts.onRetry?.();
            yield frame;
          }
          return;
        } catch (error) {
          if (!left?.aborted) await (outage ? outage.endure(error) : pause(error, true));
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
    visit: parent.visit && visitorLeft(),
    after: opts.after,
    onLog: opts.onLog,
  });
}
