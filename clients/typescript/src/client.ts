import * as batches from "./batches.js";
import { BadRequest, type Completed, type Exit } from "./errors.js";
import { findRun } from "./find.js";
import { Gateway } from "./gateway.js";
import type { CancelOptions, Job, Output } from "./job.js";
import { Manifest } from "./manifest.js";
import { map, type MapOptions } from "./map.js";
import * as names from "./names.js";
import { checkFilled, checkOptions } from "./options.js";
import type { Parent } from "./parent.js";
import {
  type Attempts, complete, type ExecOptions, inputWith, type Pool, type ProgramOptions, programRequest,
  type SpawnOptions,
} from "./programs.js";
import { hasBackground, hasOrder, idOf, type QueueOptions, type RunID, withQueueOptions } from "./queue.js";
import { renewalOf, repeating } from "./repeat.js";
import { type ClientOptions, Route } from "./route.js";
import * as runs from "./runs.js";
import * as schedules from "./schedules.js";
import type { Source } from "./streams.js";
import { inherit } from "./trace.js";
import type {
  ArgumentAnd, ArgumentField, ArgumentOf, AsJSON, ItemOf, Names, Received, ResultOf, RunOf, TypedRun,
} from "./typed.js";
import { actorRequest, type InstanceOptions, type LogOptions, openWork, type Target, type WorkOptions } from "./work.js";

/** With an option of the queue, the argument must be JSON. The call still ends with its caller. */
export interface CallOptions extends WorkOptions, InstanceOptions, LogOptions, QueueOptions {
  /** A repeated call with this key gets the first answer, if it reaches the same gateway. */
  key?: string;
  /** With an option of the queue: the lease of the queued call, as for a run. */
  lostAfter?: number | "never";
}

export interface StreamOptions extends WorkOptions, InstanceOptions, LogOptions {
  /**
   * Values or bytes to send, after which the input ends; bytes count as one stream, and may be cut anywhere. Without
   * it, use `send` and `endInput` of the job.
   */
  input?: Source;
}

export type Inputs<T> = Iterable<T> | AsyncIterable<T>;
type Mapper<Input, Result> = Target | ((input: Input, signal: AbortSignal) => Promise<Result>);
type CancelRunOptions = CancelOptions & Omit<WorkOptions, "timeout">;
export type MapCallOptions = MapOptions & Pick<WorkOptions, "timeout" | "onBehalfOf">;

/**
 * Runs work in a cluster, through a gateway. One client serves any number of jobs at once, and needs no closing.
 *
 * The constructor and each method throw a TypeError for an option that they do not have.
 *
 * The constructor chooses the cluster, and throws a TypeError if it finds none or a saved file is damaged. It uses no
 * local or saved cluster if `$TANDEM_CLUSTER` or `$REGISTRAR_ADDR` is set, because these may mean another one. A new
 * saved token applies within a second. A client that has found `tandem local` finds it again after a restart. If the
 * gateway or the certificate authority of a saved cluster changes, create a new client. If that gateway takes no
 * connection, the client tries those of the cluster's other servers.
 *
 * The client uses a saved token and authority only for their own cluster, and then trusts no other authority. Those
 * requests go through `node:https`. To use your own dispatcher of `fetch`, pass `url` and `token`.
 *
 * Without a timeout, a request waits as long as the gateway lives. A gateway that is silent for 30 seconds counts as
 * lost. Behind a load balancer, another gateway may answer for it, so give the balancer a timeout.
 *
 * In a pool with `calls`, each request has the token of the job that makes it. A request from code that runs for no
 * job, or for one that has ended, throws Denied. A request that begins after the job's cancel goes on, so a handler can
 * clean up.
 *
 * If the program has registered a context manager with `@opentelemetry/api`, work joins the active span and gets the
 * active baggage.
 */
export class Client {
  readonly #route: Route;

  constructor(options: ClientOptions = {}) {
    if (typeof options !== "object" || options instanceof URL) throw new TypeError("write new Client({ url })");
    checkOptions("new Client", options, names.client);
    this.#route = new Route(options);
  }

  #gateway({ onBehalfOf }: Pick<WorkOptions, "onBehalfOf"> = {}): Gateway {
    return new Gateway(this.#route, onBehalfOf);
  }

  /** Returns what work inherits from the calling code. */
  #parent(): Parent {
    return inherit(this.#route.options);
  }

  /**
   * Returns this client with the types of your workers, so that a wrong name, argument or result is a compile error:
   * `client.typed<{ images: typeof endpoints }>()`. It checks nothing at run time.
   */
  typed<Pools>(): TypedClient<Pools> {
    return this;
  }

  /**
   * Calls an endpoint, and returns its result.
   *
   * Values are JSON. Integers beyond ±(2^53 - 1) arrive as BigInts, and smaller BigInts as numbers. A number that a
   * Node.js worker sends stays a number, however large.
   *
   * An argument or result that is a `Uint8Array` travels as raw bytes, and so does an argument that is a `Blob`. Bytes
   * inside a JSON value become base64 text, and other typed arrays become arrays.
   *
   * A value that JSON would lose, such as a Map, a Set or NaN, throws a TypeError that names the field. As usual in JSON,
   * `toJSON` applies, an object travels as its public fields, and `undefined` is left out or becomes null.
   */
  async call<Result = unknown>(target: Target, arg?: unknown, options: CallOptions = {}): Promise<Result> {
    checkOptions("call", options, names.call);
    return call(this.#gateway(options), this.#parent(), target, arg, options);
  }

  /** Opens an endpoint that streams, and resolves when it has started. */
  async stream<Value = unknown, Result = unknown>(
    target: Target,
    arg?: unknown,
    options: StreamOptions = {},
  ): Promise<Job<Value, Result>> {
    checkOptions("stream", options, names.stream);
    return openWork(this.#gateway(options), actorRequest(target, arg), this.#parent(), options);
  }

  /**
   * Runs the program of a pool to its end. It throws ExitError if the exit status is not 0.
   *
   * If a node has no room for the files of `send`, `exec` tries the other nodes. That needs `send` and `input` to be
   * readable twice: strings, bytes, Blobs or the result of `fromDisk`. With streams, or if no node has room, it throws
   * Unavailable with the code `no-storage`.
   */
  async exec(pool: Pool, args: readonly string[] = [], options: ExecOptions = {}): Promise<Completed> {
    checkOptions("exec", options, names.exec);
    const hasInput = options.input !== undefined;
    const manifest = options.into && new Manifest(options.fetch, options.into);
    const open = async (signal: AbortSignal): Promise<Attempts> => {
      const [renew, deadline] = [renewalOf(options), performance.now() + (options.timeout ?? Infinity)];
      const job = await this.#spawn(pool, args, { ...options, signal }, hasInput, manifest);
      if (!renew) return job;
      const again = (avoid: string[]): Promise<Job<Output, Exit>> => {
        const timeout = Math.max(0, deadline - performance.now());
        return this.#spawn(pool, args, { ...options, send: renew(), signal, timeout }, hasInput, manifest, avoid);
      };
      return repeating(job, again, this.#gateway().retries(signal, deadline));
    };
    return complete(open, options, manifest);
  }

  /** Starts the program of a pool. Without `input`, its standard input stays open for `send` and `endInput`. */
  async spawn(pool: Pool, args: readonly string[] = [], options: SpawnOptions = {}): Promise<Job<Output, Exit>> {
    checkOptions("spawn", options, names.spawn);
    return this.#spawn(pool, args, options, true);
  }

  #spawn(
    pool: Pool,
    args: readonly string[],
    options: ExecOptions,
    hasInput: boolean,
    manifest?: Manifest,
    avoid: string[] = [],
  ): Promise<Job<Output, Exit>> {
    const { signal, timeout, send } = options;
    const request = programRequest(pool, args, options, hasInput);
    request.headers = { ...request.headers, "X-Tandem-Avoid": avoid.map(encodeURIComponent).join() || undefined };
    const input = send ? inputWith(send, options, manifest) : options.input;
    const keepsInput = hasInput && options.input === undefined;
    const work = { signal, timeout, input, keepsInput, isProgram: true };
    return openWork(this.#gateway(options), request, this.#parent(), work);
  }

  /**
   * Calls an endpoint, or a function, for each input, and yields the results. It reads inputs only as it needs them.
   * A failure, or leaving the loop, cancels the jobs that run. timeout and onBehalfOf are for each call of an endpoint.
   */
  map<Input, Result = unknown>(
    work: Mapper<Input, Result>,
    inputs: Inputs<Input>,
    options?: MapCallOptions & { returnErrors?: false },
  ): AsyncGenerator<Result, void>;
  map<Input, Result = unknown>(
    work: Mapper<Input, Result>,
    inputs: Inputs<Input>,
    options: MapCallOptions,
  ): AsyncGenerator<Result | Error, void>;
  map<Input, Result>(
    work: Mapper<Input, Result>,
    inputs: Inputs<Input>,
    options: MapCallOptions = {},
  ): AsyncGenerator<Result | Error, void> {
    checkOptions("map", options, names.map);
    const { timeout, onBehalfOf } = options;
    if (typeof work === "function") {
      if (onBehalfOf !== undefined) throw new TypeError("onBehalfOf is for an endpoint; a function passes it to its calls");
      return map(work, inputs, options);
    }
    const [gateway, parent] = [this.#gateway(options), this.#parent()]; // A stream may read the results elsewhere.
    return map((input, signal) => call<Result>(gateway, parent, work, input, { signal, timeout }), inputs, options);
  }

  /**
   * Starts an endpoint as a run, which goes on without this client. It returns when a worker has taken the run, or with
   * `queue` at once.
   */
  async start(target: Target, arg?: unknown, options: runs.StartOptions = {}): Promise<runs.Run> {
    checkOptions("start", options, names.start);
    return runs.start(this.#gateway(options), actorRequest(target, arg), this.#parent(), options);
  }

  /** Starts the program of a pool as a run. */
  async startExec(
    pool: Pool,
    args: readonly string[] = [],
    options: runs.StartOptions & ProgramOptions = {},
  ): Promise<runs.Run> {
    checkOptions("startExec", options, names.startExec);
    const { merge, env, dir } = options;
    const request = programRequest(pool, args, { merge, env, dir }, false);
    return runs.start(this.#gateway(options), request, this.#parent(), options);
  }

  /** Lists runs, the newest first. */
  async runs(filter: runs.RunFilter = {}): Promise<runs.RunList> {
    checkOptions("runs", filter, names.filter);
    return runs.list(this.#gateway(), filter);
  }

  /** Returns a run as it is now. */
  async getRun<Result = unknown>(run: RunID, options: { signal?: AbortSignal } = {}): Promise<runs.Run<Result>> {
    checkOptions("getRun", options, ["signal"]);
    const gateway = this.#gateway();
    return gateway.json({ method: "GET", path: ["runs", idOf(run)], signal: options.signal, deadline: gateway.briefDeadline() });
  }

  /**
   * Is like `getRun`, but finds only a run of `target`, by its whole id. Any other id throws NotFound. The other methods
   * reach any run, also by a part of its id, so pass an id from a browser to this one first.
   */
  async findRun<Result = unknown>(target: Target, id: string, options: { signal?: AbortSignal } = {}): Promise<runs.Run<Result>> {
    checkOptions("findRun", options, ["signal"]);
    return await findRun(this.#gateway(), target, id, options.signal) as runs.Run<Result>;
  }

  /** Returns a run when it is over, however it has ended. */
  async wait<Result = unknown>(run: RunID, options: runs.WaitOptions = {}): Promise<runs.Run<Result>> {
    checkOptions("wait", options, ["tree", "timeout", "signal"]);
    return runs.wait(this.#gateway(), idOf(run), this.#parent(), options);
  }

  /** Reads the output of a run. The job survives lost connections, and leaving it does not cancel the run. */
  async attach<Value = unknown, Result = unknown>(
    run: RunID,
    options: runs.AttachOptions = {},
  ): Promise<Job<Value, Result>> {
    checkOptions("attach", options, names.attach);
    return runs.attach(this.#gateway(options), idOf(run), this.#parent(), options);
  }

  /** With `tree`, true or false, or with `chain`, a cancel says how many other runs it has canceled, and how many go on. */
  cancel(run: RunID, options: CancelRunOptions & ({ tree: boolean } | { chain: true })): Promise<runs.Descendants>;
  /** Cancels the run, batch or job with that id, and waits for its end. */
  cancel(run: RunID, options?: CancelRunOptions): Promise<void>;
  async cancel(run: RunID, options: CancelRunOptions = {}): Promise<unknown> {
    checkOptions("cancel", options, ["reason", "kill", "tree", "chain", ...names.request]);
    const answer = await runs.cancel(this.#gateway(options), idOf(run), options, options.signal);
    return options.tree === undefined && !options.chain ? undefined : { canceled: answer.descendants ?? 0, goOn: answer.go_on ?? 0 };
  }

  /** Queues the job of an ended run again, and returns the new run. A second call returns the same one. */
  async retry(run: RunID, options: Omit<batches.RetryOptions, "by" | "dryRun"> = {}): Promise<runs.Run> {
    checkOptions("retry", options, [...names.retry, ...names.request]);
    return batches.retryRun(this.#gateway(options), idOf(run), options);
  }

  /** Counts the runs of the batch that has this id or label. */
  async getBatch(batch: string, options: batches.BatchOptions = {}): Promise<batches.Batch> {
    checkOptions("getBatch", options, names.owned);
    return batches.get(this.#gateway(options), batch, options);
  }

  /** Keeps the queued runs of a batch from beginning. Those that have begun go on. */
  async pauseBatch(batch: string, options: batches.BatchOptions = {}): Promise<batches.Batch> {
    checkOptions("pauseBatch", options, names.owned);
    return batches.change(this.#gateway(options), batch, "pause", options);
  }

  /** Lets the runs of a paused batch begin. */
  async resumeBatch(batch: string, options: batches.BatchOptions = {}): Promise<batches.Batch> {
    checkOptions("resumeBatch", options, names.owned);
    return batches.change(this.#gateway(options), batch, "resume", options);
  }

  /** Sets how many runs of a batch may work at once. 0 removes the limit. */
  async limitBatch(batch: string, atOnce: number, options: batches.BatchOptions = {}): Promise<batches.Batch> {
    checkOptions("limitBatch", options, names.owned);
    return batches.change(this.#gateway(options), batch, "limit", options, atOnce);
  }

  /**
   * Says how many runs you will start in the batch with this UUID. Call it before the first one. The batch is not ok until
   * it has that many. It waits for missing runs until 15 seconds after the last start, or after the last such call.
   */
  async setBatchSize(batch: string, size: number, options: Omit<batches.BatchOptions, "by"> = {}): Promise<void> {
    checkOptions("setBatchSize", options, names.request);
    return batches.setSize(this.#gateway(options), batch, size, options.signal);
  }

  /** Queues the failed runs of a batch again. A second call queues no job twice. The result says what it skipped. */
  async retryBatch(batch: string, options: batches.RetryOptions = {}): Promise<batches.Retried> {
    checkOptions("retryBatch", options, [...names.retry, "dryRun", ...names.owned]);
    return batches.retry(this.#gateway(options), batch, options);
  }

  /** Lists schedules, with their next and last runs. `name` selects those with exactly that name. */
  async schedules(options: schedules.ScheduleOptions & { name?: string } = {}): Promise<schedules.Schedule[]> {
    checkOptions("schedules", options, ["name", ...names.owned]);
    return schedules.list(this.#gateway(options), options);
  }

  /** Has the cluster queue runs of an endpoint at certain times. It replaces a schedule of yours with that name. */
  async addSchedule(name: string, target: Target, options: schedules.AddScheduleOptions): Promise<schedules.Schedule> {
    checkOptions("addSchedule", options, names.schedule);
    return schedules.add(this.#gateway(options), name, target, options);
  }

  /** Keeps a schedule from queuing runs. */
  async pauseSchedule(name: string, options: schedules.ScheduleOptions = {}): Promise<schedules.Schedule> {
    checkOptions("pauseSchedule", options, names.owned);
    return schedules.change(this.#gateway(options), name, "pause", options);
  }

  /** Lets a paused schedule go on. */
  async resumeSchedule(name: string, options: schedules.ScheduleOptions = {}): Promise<schedules.Schedule> {
    checkOptions("resumeSchedule", options, names.owned);
    return schedules.change(this.#gateway(options), name, "resume", options);
  }

  /** Queues a run of a schedule now. `last_run` of the result is its id. */
  async runSchedule(name: string, options: schedules.ScheduleOptions = {}): Promise<schedules.Schedule> {
    checkOptions("runSchedule", options, names.owned);
    return schedules.change(this.#gateway(options), name, "run", options);
  }

  /** Removes a schedule. */
  async removeSchedule(name: string, options: schedules.ScheduleOptions = {}): Promise<schedules.Schedule> {
    checkOptions("removeSchedule", options, names.owned);
    return schedules.remove(this.#gateway(options), name, options);
  }
}

async function call<Result>(
  gateway: Gateway,
  parent: Parent,
  target: Target,
  arg: unknown,
  options: CallOptions,
): Promise<Result> {
  const { key, signal, timeout, instance, onInstance, onLog } = options;
  checkFilled({ key });
  const plain = actorRequest(target, arg);
  const request = withQueueOptions(plain, options);
  const isQueued = hasOrder(options) || hasBackground(options) || undefined;
  const lease = runs.leaseOf(options);
  if (lease && !isQueued) throw new TypeError("lostAfter is for a queued call; add an option of the queue, such as retries");
  request.query = { ...request.query, call: isQueued, lost_after: lease };
  request.headers = { ...request.headers, "Idempotency-Key": key, "X-Tandem-No-Input": isQueued ? "true" : undefined };
  const job = await openWork<unknown, Result>(gateway, request, parent, { signal, timeout, instance, onInstance, onLog });
  if (!job.isStream || isQueued) return job.result();
  await job.close("the client has called an endpoint that streams");
  throw new BadRequest({ code: "streams", detail: `${String(target)} returns a stream; use stream or exec` });
}

/**
 * A client that knows the endpoints of pools; see `Client.typed`. `Pools` maps the name of each pool to the type of the
 * object that its worker passes to `serve`. The methods work like those of `Client`.
 */
export interface TypedClient<Pools>
  extends Omit<Client, "call" | "stream" | "map" | "start" | "getRun" | "findRun" | "wait" | "attach" | "retry" | "addSchedule"> {
  call<Name extends Names<Pools, false>>(
    target: Name,
    ...rest: ArgumentAnd<ArgumentOf<Pools, Name>, CallOptions>
  ): Promise<Received<ResultOf<Pools, Name>>>;

  stream<Name extends Names<Pools, true>>(
    target: Name,
    ...rest: ArgumentAnd<ArgumentOf<Pools, Name>, StreamOptions>
  ): Promise<Job<Received<ItemOf<Pools, Name>>, Received<ResultOf<Pools, Name>>>>;

  map<Input, Result, Errors extends boolean = false>(
    work: (input: Input, signal: AbortSignal) => Promise<Result>,
    inputs: Inputs<Input>,
    options?: MapCallOptions & { returnErrors?: Errors },
  ): AsyncGenerator<Errors extends true ? Result | Error : Result, void>;
  map<Name extends Names<Pools, false>, Errors extends boolean = false>(
    work: Name,
    inputs: Inputs<ArgumentOf<Pools, Name>>,
    options?: MapCallOptions & { returnErrors?: Errors },
  ): AsyncGenerator<Received<ResultOf<Pools, Name>> | (Errors extends true ? Error : never), void>;

  start<Name extends Names<Pools>>(
    target: Name,
    ...rest: ArgumentAnd<ArgumentOf<Pools, Name>, runs.StartOptions>
  ): Promise<TypedRun<Pools, Name>>;

  getRun<Name extends Names<Pools> = never>(run: RunOf<Name>, options?: { signal?: AbortSignal }): Promise<TypedRun<Pools, Name>>;

  findRun<Name extends Names<Pools>>(target: Name, id: string, options?: { signal?: AbortSignal }): Promise<TypedRun<Pools, Name>>;

  /** A run from `start` or `findRun` knows its endpoint. `wait<"images/resize">(id)` names it only for the compiler. */
  wait<Name extends Names<Pools> = never>(run: RunOf<Name>, options?: runs.WaitOptions): Promise<TypedRun<Pools, Name>>;

  attach<Name extends Names<Pools> = never>(
    run: RunOf<Name>,
    options?: runs.AttachOptions,
  ): Promise<Job<Received<ItemOf<Pools, Name>>, AsJSON<ResultOf<Pools, Name>>>>;

  retry<Name extends Names<Pools> = never>(run: RunOf<Name>, options?: Parameters<Client["retry"]>[1]): Promise<TypedRun<Pools, Name>>;

  addSchedule<Name extends Names<Pools>>(
    name: string,
    target: Name,
    options: Omit<schedules.AddScheduleOptions, "arg"> & ArgumentField<ArgumentOf<Pools, Name>>,
  ): Promise<schedules.Schedule>;
}
