// Ties the requests of a web server to the jobs that their handlers start.

import type { AsyncLocalStorage } from "node:async_hooks";
import type { IncomingMessage, ServerResponse } from "node:http";

import { Canceled } from "./errors.js";
import { checkOptions } from "./options.js";
import { builtin, hasBuiltins } from "./platform.js";

const gone = "the visitor has left";
const failed = "the request has failed with status";
const bodyEvents: unknown[] = ["data", "end", "readable"];
const unhandled: unknown[] = ["unhandledRejection", "uncaughtException"];

/** What the middleware uses of Hono's context. */
interface HonoContext {
  env?: { incoming?: IncomingMessage; outgoing?: ServerResponse };
  req: { raw: Request };
  res: Response;
}

export interface MiddlewareOptions {
  /** Whether `wait` and `attach` also throw Canceled when the visitor leaves; by default false. Their runs go on. */
  cancelWaits?: boolean;
}

/** One request to the server. */
class Visit {
  readonly #cancelsWaits: boolean;
  #control: AbortController | undefined; // Made at its first use, because most requests start no job.
  #left: AbortController | undefined;

  constructor(cancelsWaits: boolean) {
    this.#cancelsWaits = cancelsWaits;
  }

  get signal(): AbortSignal {
    return (this.#control ??= new AbortController()).signal;
  }

  get left(): AbortSignal | undefined {
    return this.#cancelsWaits ? (this.#left ??= new AbortController()).signal : undefined;
  }

  /** Cancels the jobs, and refuses further ones. */
  leave(): void {
    (this.#control ??= new AbortController()).abort(gone);
    (this.#left ??= new AbortController()).abort(gone);
  }

  /** Cancels the jobs if the status is an error. Further ones may begin. */
  answered(status: number): void {
    if (status < 400 || !this.#control || this.#control.signal.aborted) return;
    const control = this.#control;
    this.#control = undefined;
    control.abort(`${failed} ${status}`);
  }
}

let visits: AsyncLocalStorage<Visit> | undefined;

/** Returns the signal of the request for which the calling code runs. Its reason is a text. */
export const currentVisit = (): AbortSignal | undefined => visits?.getStore()?.signal;

/** Returns the signal for readers of runs, if the middleware has cancelWaits. It aborts only if the visitor leaves. */
export const visitorLeft = (): AbortSignal | undefined => visits?.getStore()?.left;

/**
 * Cancels the calls, streams and programs of a request when its visitor leaves, or when it is answered with a status of
 * 400 or more. Add it before other middleware: with `app.use(middleware)` in Express and Hono, and with
 * `app.addHook("onRequest", middleware)` in Fastify.
 *
 * The handler gets Canceled, also for work that it starts after the visitor has left. If nothing catches that error, the
 * process ignores it. Runs go on, and so do `wait`, `attach`, and work after a complete answer.
 *
 * A promise or timer belongs to the request that has started it. For work that several requests share, use a client with
 * `parent: false`. The server notices no disconnect while a handler leaves a large body unread.
 */
export function middleware(request: object, response: object, next: () => void): void;
/** The form for Hono. */
export function middleware(context: object, next: object): Promise<void>; // With a function type, Fastify's types refuse it.
export function middleware(first: object, second: object, next?: () => void): Promise<void> | void {
  return handle(new Visit(false), first, second, next);
}

/** Returns `middleware` with options, as in `app.use(middlewareWith({ cancelWaits: true }))`. */
export function middlewareWith(options: MiddlewareOptions): typeof middleware {
  checkOptions("middlewareWith", options, ["cancelWaits"]);
  const { cancelWaits = false } = options;
  if (typeof cancelWaits !== "boolean") throw new TypeError("cancelWaits is true or false");
  return ((first: object, second: object, next?: () => void) => handle(new Visit(cancelWaits), first, second, next)) as typeof middleware;
}

function handle(visit: Visit, first: object, second: object, next: (() => void) | undefined): Promise<void> | void {
  const storage = (visits ??= newStorage());
  const inside: Inside = (action) => storage.run(visit, action);
  if (typeof second === "function") return forHono(first as HonoContext, second as () => Promise<void>, visit, inside);
  const response = ("raw" in second ? second.raw : second) as ServerResponse | undefined; // Fastify wraps it.
  if (typeof next !== "function" || !response?.req) throw new TypeError("pass middleware itself to the framework: app.use(middleware)");
  watch(response, visit, inside);
  inside(next);
}

/** Calls action as a part of a request. */
type Inside = <T>(action: () => T) => T;

function newStorage(): AsyncLocalStorage<Visit> {
  if (!hasBuiltins) throw new TypeError("middleware needs Node.js 20.16 or later");
  return new (builtin("node:async_hooks").AsyncLocalStorage)();
}

let filter: ((...args: unknown[]) => boolean) | undefined;

/**
 * Keeps the cancels of the middleware from ending the process. A visitor must not be able to end the server by leaving.
 * But Express 4 does not catch the errors of async handlers, nor pipe those of its source.
 *
 * A listener would not do: with one, Node.js no longer exits for other errors, and the program's own listeners would
 * still exit for these. Call it for each cancel, because libraries such as signal-exit put back an earlier process.emit.
 */
export function ignoreUncaughtCancels(): void {
  if (process.emit === filter) return;
  const emit = process.emit.bind(process) as (...args: unknown[]) => boolean;
  filter = (...args) => (unhandled.includes(args[0]) && isOurs(args[1])) || emit(...args);
  process.emit = filter as typeof process.emit;
}

/** Reports whether the middleware has caused error. */
function isOurs(error: unknown): boolean {
  if (error instanceof AggregateError) return error.errors.some(isOurs); // As from pipeline.
  return error instanceof Canceled && (error.reason === gone || error.reason.startsWith(failed));
}

/** Follows a response of Node.js. The event "close" of a request would not do, because it follows the end of the body. */
function watch(response: ServerResponse, visit: Visit, inside: Inside): void {
  const close = (): void => (response.writableEnded ? visit.answered(response.statusCode) : visit.leave());
  if (response.req.socket.destroyed) close();
  response.prependOnceListener("close", close);
  // These events come from the connection, and body parsers call the handler from their listeners.
  const emit = response.req.emit.bind(response.req) as (...args: unknown[]) => boolean;
  response.req.emit = (...args: unknown[]) => (bodyEvents.includes(args[0]) ? inside(() => emit(...args)) : emit(...args));
}

/** Follows a request of Hono. The handler and the later reads of its answer's body run as parts of the visit. */
async function forHono(context: HonoContext, next: () => Promise<void>, visit: Visit, inside: Inside): Promise<void> {
  const response = context.env?.outgoing;
  if (response) {
    watch(response, visit, inside);
  } else { // Another server than that of Node.js.
    const { signal } = context.req.raw;
    if (signal.aborted) visit.leave();
    signal.addEventListener("abort", () => visit.leave());
  }
  await inside(next);
  if (!response) visit.answered(context.res.status);
  // The server reads the body later, and a generator begins only then. Asking for a body slows a plain answer down.
  const body = context.res.headers.get("Content-Type") === "application/json" ? null : context.res.body;
  if (!body) return;
  const getReader = body.getReader.bind(body) as (...args: unknown[]) => { read(...args: unknown[]): unknown };
  Reflect.set(body, "getReader", (...options: unknown[]) => {
    const reader = getReader(...options);
    const read = reader.read.bind(reader);
    return Object.assign(reader, { read: (...args: unknown[]) => inside(() => read(...args)) });
  });
}
