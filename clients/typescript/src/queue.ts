// The options that only the queue carries out. The client passes them on, and the cluster checks them.

import type { Request } from "./gateway.js";
import { duration } from "./waiting.js";

/** A run, or its id. */
export type RunID = string | { id: string };

export interface AttemptOptions {
  /**
   * Whether the job is safe to repeat. With true, the run is retried after an error, after a drain, and about a minute
   * after a crash, and it waits for a deploy. That stands for 25 `retries` on `error`, `drained` and `lost`, for
   * `requeueOnDrain`, for a `lostAfter` of 45 seconds, and for a `deployWait` of an hour. Each of these overrides its
   * value. False stands for no retries and no `requeueOnDrain`.
   */
  atLeastOnce?: boolean;
  /** How often a failed run is repeated. The default is that of the function, or else 0. */
  retries?: number;
  /** Which ends are retried. By default `error` and `drained`. */
  retryOn?: readonly ("error" | "timeout" | "drained" | "lost")[];
  /** The first pause before a retry in milliseconds, by default 1000. It doubles each time. */
  retryDelay?: number;
  /** Queues the run again if the stop of its machine cancels it. That neither needs nor uses up a retry. */
  requeueOnDrain?: boolean;
  /** How many milliseconds the run waits for a deploy, if no machine has its function or takes its argument. */
  deployWait?: number;
}

/** Each of these options has the work wait in the queue. */
export interface QueueOptions extends AttemptOptions {
  /** A whole number. Of your queued runs, those with a higher one begin first. */
  priority?: number;
  /** Of your runs with this text, one works at a time. */
  group?: string;
  /** Cancels the older runs of the group. This run begins when their processes are gone. */
  replace?: boolean;
  /** The run begins no sooner than after so many milliseconds. */
  delay?: number;
  /** The run begins no sooner than at this time. */
  at?: Date;
  /** The run ends as `deadline` if it has not begun after so many milliseconds, or at this time. */
  expires?: number | Date;
  /** The run waits for the end of this run, list of runs or batch. It is canceled unless that has succeeded. */
  after?: RunID | readonly RunID[];
  /** Is like `after`, for a run with all its descendants. */
  afterTree?: RunID;
  /** Lets the run begin after any end of `after` or `afterTree`. Its job learns which. */
  afterAny?: boolean;
}

/** These options are only for runs, and imply `queue`. */
export interface QueuedRunOptions extends QueueOptions {
  /** How many runs of the batch may work at once. */
  atOnce?: number;
  /** While a run of yours with this text is open, a start returns that run, unless it is canceled. */
  unique?: string;
  /** With `waiting`, a start does not return a unique run that works. It queues one more, which follows that run. */
  uniqueWhile?: "open" | "waiting";
  /** The id of the run: any UUID. The same start returns that run while the history has it. */
  id?: string;
}

/** internal/runproto/runopt/preset.go has the reasons for these values. */
const atLeastOnce = {
  retries: 25, retryOn: ["error", "drained", "lost"], requeueOnDrain: true, lostAfter: 45_000, deployWait: 3_600_000,
} as const;

/** Returns the options of a run of actor, with what `atLeastOnce` stands for. Those that are given stay. */
export function withPreset<Options extends AttemptOptions>(actor: string | undefined, options: Options): Options {
  if (options.atLeastOnce === undefined) return options;
  if (typeof options.atLeastOnce !== "boolean") throw new TypeError("atLeastOnce is true or false");
  const preset: AttemptOptions = options.atLeastOnce ? { ...atLeastOnce } : { retries: 0, requeueOnDrain: false };
  if (actor?.startsWith("entity:")) delete preset.deployWait; // The queue refuses it for an entity.
  const given = Object.entries(options).filter(([, value]) => value !== undefined);
  return { ...preset, ...Object.fromEntries(given) } as Options;
}

export function idOf(run: RunID): string {
  const id: unknown = typeof run === "string" ? run : run?.id;
  if (typeof id !== "string" || id === "") throw new TypeError("pass a run or its id");
  return id;
}

/** A chosen id may lack its dashes, but the lines of a list in the body have a fixed length. */
const withDashes = (id: string): string => id.replace(/^(\w{8})(\w{4})(\w{4})(\w{4})(\w{12})$/, "$1-$2-$3-$4-$5");

const idsOf = (runs: RunID | readonly RunID[]): string[] => ([] as RunID[]).concat(runs).map(idOf).map(withDashes);

/** So many ids fit into a header that proxies accept. A longer list goes to the start of the body. */
const maxHeaderIDs = 100;

function afterHeader(ids: string[]): Record<string, string> {
  const fits = ids.length > 0 && ids.length <= maxHeaderIDs;
  return fits ? { "X-Tandem-After": ids.join(",") } : { "X-Tandem-After-Count": String(ids.length) };
}

/** Returns the headers that say in which order queued runs begin. Defaults need none. */
function orderHeaders({ priority = 0, group, replace, atOnce = 0 }: QueuedRunOptions): Record<string, string> {
  if (!Number.isInteger(priority) || !Number.isInteger(atOnce)) throw new TypeError("priority and atOnce are whole numbers");
  if (replace && group === undefined) throw new TypeError("replace needs a group");
  return {
    ...(priority !== 0 && { "X-Tandem-Priority": String(priority) }),
    ...(group !== undefined && { "X-Tandem-Group": encoded(group, "group") }),
    ...(replace && { "X-Tandem-Replace": "true" }),
    ...(atOnce !== 0 && { "X-Tandem-At-Once": String(atOnce) }),
  };
}

function backgroundHeaders(options: QueuedRunOptions): Record<string, string> {
  const { retries, retryOn, retryDelay, delay, at, expires = Infinity, unique, id, after, afterTree, afterAny } = options;
  if (retries !== undefined && !Number.isInteger(retries)) throw new TypeError("retries is a whole number");
  const expiry = (): string => (typeof expires === "number" ? finiteDuration(expires, "expires") : moment(expires, "expires"));
  return {
    ...(retries !== undefined && { "X-Tandem-Retries": String(retries) }),
    ...(retryOn !== undefined && { "X-Tandem-Retry-On": retryOnText(retryOn) }),
    ...(retryDelay !== undefined && { "X-Tandem-Retry-Delay": finiteDuration(retryDelay, "retryDelay") }),
    ...(options.deployWait !== undefined && { "X-Tandem-Deploy-Wait": finiteDuration(options.deployWait, "deployWait") }),
    ...(delay !== undefined && { "X-Tandem-Delay": finiteDuration(delay, "delay") }),
    ...(at !== undefined && { "X-Tandem-At": moment(at, "at") }),
    ...(expires !== Infinity && { "X-Tandem-Expires": expiry() }),
    ...(unique !== undefined && { "X-Tandem-Unique": encoded(unique, "unique") }),
    ...(options.uniqueWhile !== undefined && { "X-Tandem-Unique-While": encoded(options.uniqueWhile, "uniqueWhile") }),
    ...(options.requeueOnDrain !== undefined && { "X-Tandem-Requeue-On-Drain": String(options.requeueOnDrain) }),
    ...(id !== undefined && { "X-Tandem-Run": encoded(id, "id") }),
    ...(after !== undefined && afterHeader(idsOf(after))),
    ...(afterTree !== undefined && { "X-Tandem-After-Tree": idOf(afterTree) }),
    ...(afterAny && { "X-Tandem-After-Any": "true" }),
  };
}

/** The headers that gateways of release 0.5 know. */
const OLD_HEADER = /^X-Tandem-(Retries|Retry-On|Retry-Delay|Delay|At|Expires|Unique|Run|After|After-Tree|After-Any)$/;

/** Returns request with these options. An earlier gateway would ignore the headers, but refuses the query. */
export function withQueueOptions(request: Request, options: QueuedRunOptions): Request {
  const [order, background] = [orderHeaders(options), backgroundHeaders(options)];
  const hasAny = (headers: object): true | undefined => Object.keys(headers).length > 0 || undefined;
  const ids = idsOf(options.after ?? []);
  if (ids.length > maxHeaderIDs) {
    if (typeof request.body === "object") throw new TypeError("the argument of a queued run must be JSON");
    request = { ...request, body: `${ids.join("\n")}\n${request.body ?? ""}` };
  }
  const extras = ids.length > 1 || Object.keys(background).some((name) => !OLD_HEADER.test(name)) || undefined;
  const query = { ...request.query, ordered: hasAny(order), background: hasAny(background), extras };
  return { ...request, query, headers: { ...request.headers, ...order, ...background } };
}

export function retryOnText(retryOn: readonly string[]): string {
  if (String(retryOn) === "") throw new TypeError("retryOn is empty; for no retries, pass retries: 0");
  return String(retryOn);
}

function encoded(text: string, name: string): string {
  if (typeof text !== "string" || text === "") throw new TypeError(`${name} is empty, or no text`);
  return encodeURIComponent(text);
}

function finiteDuration(ms: number, name: string): string {
  const text = duration(ms, name);
  if (!text) throw new RangeError(`${name} is ${ms}, but must be finite`);
  return text;
}

function moment(time: Date, name: string): string {
  if (!Number.isFinite(time?.getTime?.())) throw new TypeError(`${name} is not a valid Date`);
  return time.toISOString();
}
