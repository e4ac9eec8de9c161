// The options that only the queue carries out. The client passes them on, and the cluster checks them.

import type { Request } from "./gateway.js";
import { duration } from "./waiting.js";

/** A run, or its id. */
export type RunID = string | { id: string };

export interface AttemptOptions {
  /**
   * A queued run starts again if a drain or a crash interrupts it. True forbids that, and false is like no option. A call
   * is repeated only with `retries` or `atLeastOnce`.
   */
  atMostOnce?: boolean;
  /**
   * With true, the run is also retried after an error, and starts again about a minute after a crash. That stands for 25
   * `retries` and a `lostAfter` of 45 seconds, each of which you can also give yourself. False means `atMostOnce`.
   */
  atLeastOnce?: boolean;
  /**
   * How often the run is tried again after an error or a crash. 0 means `atMostOnce`. The default is that of the function,
   * or else none after an error, and 3 after crashes.
   */
  retries?: number;
  /** Which ends are retried. By default `error`, `drained` and `lost`. */
  retryOn?: readonly ("error" | "timeout" | "drained" | "lost")[];
  /** The first pause before a retry in milliseconds, by default 1000. It doubles each time. */
  retryDelay?: number;
  /**
   * Whether the run waits again if the stop of its machine cancels it. That neither needs nor uses up a retry. By default
   * it does, unless it is a call, or `retryOn` lacks `drained`.
   */
  requeueOnDrain?: boolean;
  /**
   * How many milliseconds the run waits for a deploy, if no machine has its function or takes its argument. The default is
   * an hour, except for a call.
   */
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
  /**
   * While a run of yours with this text is open, a start returns that run, unless it is canceled. If that run is of another
   * function or key, the start throws BadRequest with the code `unique-held`.
   */
  unique?: string;
  /** With `waiting`, a start does not return a unique run that works. It queues one more, which follows that run. */
  uniqueWhile?: "open" | "waiting";
  /** The id of the run: any UUID. The same start returns that run while the history has it. */
  id?: string;
}

/** Throws for a word that is no boolean, because a text like "no" would count as true. */
export function checkWords({ atMostOnce, atLeastOnce }: AttemptOptions): void {
  for (const [name, word] of Object.entries({ atMostOnce, atLeastOnce })) {
    if (word !== undefined && typeof word !== "boolean") throw new TypeError(`${name} is true or false`);
  }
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
  checkWords(options);
  const expiry = (): string => (typeof expires === "number" ? finiteDuration(expires, "expires") : moment(expires, "expires"));
  return {
    ...(options.atMostOnce && { "X-Tandem-At-Most-Once": "true" }),
    ...(options.atLeastOnce !== undefined && { "X-Tandem-At-Least-Once": String(options.atLeastOnce) }),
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

/** Reports whether options give a run a priority, a group or a limit. */
export const hasOrder = (options: QueuedRunOptions): boolean => Object.keys(orderHeaders(options)).length > 0;

/** Reports whether options have any of the others that need the queue. */
export const hasBackground = (options: QueuedRunOptions): boolean => Object.keys(backgroundHeaders(options)).length > 0;

/** Returns request with these options. */
export function withQueueOptions(request: Request, options: QueuedRunOptions): Request {
  const [order, background] = [orderHeaders(options), backgroundHeaders(options)];
  const ids = idsOf(options.after ?? []);
  if (ids.length > maxHeaderIDs) {
    if (typeof request.body === "object") throw new TypeError("the argument of a queued run must be JSON");
    request = { ...request, body: `${ids.join("\n")}\n${request.body ?? ""}` };
  }
  return { ...request, headers: { ...request.headers, ...order, ...background } };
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
