import { type Limits, maxLag, maxSilence, notBegun, RequestConnection } from "./connection.js";
import { ConnectionLost, errorOf, type Problem, TandemError, Timeout, Unavailable } from "./errors.js";
import { type Frame, FrameParser } from "./frames.js";
import { latin1, parse } from "./json.js";
import { checkUTF8 } from "./loss.js";
import { Outage, type Pause } from "./outage.js";
import { findParent } from "./parent.js";
import { clean, isBrowser } from "./platform.js";
import type { Route, Server } from "./route.js";
import { Search } from "./search.js";
import { encode } from "./streams.js";
import { jobToken, tooLate } from "./token.js";
import { inherit } from "./trace.js";
import { systemError } from "./trust.js";
import { Upload } from "./upload.js";
import { type User, userName } from "./user.js";
import { abortable, duration, onAbort, sleep, within } from "./waiting.js";

export interface Request extends Limits {
  method: "GET" | "POST" | "PUT" | "DELETE";
  /** The elements of the path after /v1. */
  path: readonly string[];
  query?: Record<string, string | number | boolean | undefined>;
  headers?: Record<string, string | undefined>;
  body?: string | Uint8Array | Blob;
  /** Whether the gateway gets the time that is left until the deadline as the timeout of the work. */
  sendsDeadline?: boolean;
  /** When the timeout in the headers began, by performance.now, if that was before the request. */
  countsFrom?: number;
  /** Gets the id of the entity's actor, from each header and frame that has it. */
  onInstance?: (id: string) => void;
  /** Whether the caller itself repeats the request. */
  isSentOnce?: boolean;
}

/** How long to retry if the gateway has never answered. The address is then most likely wrong. */
const firstContact = 2000;

/** So many closed connections are retried even after that time, which a stall of this process may have used up. */
const earlyCloses = 3;

/** Reports whether an error of fetch says that the connection was closed. */
const isClosed = (cause: unknown): boolean => /^(ECONNRESET|EPIPE|UND_ERR_SOCKET)$/.test(systemError(cause ?? {}).code ?? "");

/** In bytes a second. fetch does not report the progress of an upload, so that gets time for its size. */
const slowestUpload = 16_000;

const framesType = "application/vnd.tandem.frames";
const linesType = "application/x-ndjson";

/** The HTTP side of one call of a client's method. Later requests for that work, such as a cancel, have the same names. */
export class Gateway {
  readonly #route: Route;
  readonly #user: string;
  readonly #jobToken: string | undefined;
  /** The gateway of the latest request. */
  #latest: Server;
  /** The gateway that has got the work. Input and cancels for work that is no run go only there. */
  #holder: Server | undefined;
  /** The gateway where a call with the same key still runs. Any other would run it again. */
  #keyHolder: Server | undefined;

  constructor(route: Route, onBehalfOf: User | undefined) {
    this.#route = this.#latest = route;
    this.#user = onBehalfOf === undefined || onBehalfOf === null ? route.user : userName(onBehalfOf);
    this.#jobToken = route.isForJobs ? jobToken() : undefined;
  }

  /** What errors call the gateway. */
  get name(): string {
    return this.#latest.name;
  }

  /** Whether work may wait for a worker, or be tried again for that. */
  get waits(): boolean {
    return this.#route.waits;
  }

  /** Returns the trace headers of the calling code, for a request that starts no work. */
  traceHeaders(): Request["headers"] {
    const { traceparent, tracestate } = inherit(this.#route.options);
    return { traceparent, tracestate };
  }

  /** Returns when the start of a queued run must end if it begins now, by performance.now. */
  queueDeadline(): number {
    return performance.now() + this.#queueTimeout();
  }

  /** The limit of short requests, in milliseconds. In a job, they outlast the restart of a server. */
  get patience(): number {
    const limit = this.#queueTimeout();
    return limit < Infinity && findParent().jobId ? Infinity : limit;
  }

  /** Returns when a short request must end if it begins now, by performance.now. */
  briefDeadline(): number {
    return performance.now() + this.patience;
  }

  #queueTimeout(): number {
    const { queueTimeout = Infinity } = this.#route.options;
    if (typeof queueTimeout !== "number" || !(queueTimeout > 0)) {
      throw new RangeError(`queueTimeout is ${queueTimeout}, but must be a number of milliseconds above 0`);
    }
    return queueTimeout;
  }

  get clock(): Route["clock"] {
    return this.#route.clock;
  }

  /** Waits until work may hold count connections, and returns the function that frees them. */
  reserve(count: number, limits: Limits): Promise<() => void> {
    const expired = (): Error => notBegun("other work of this client holds all of its connections");
    return within(limits, expired, (signal) => this.#route.connections.take(count, signal));
  }

  /** Sends a request and returns its answer. It repeats a POST that may have begun only if isSafe says so. */
  async json<T>(request: Request, isSafe?: (error: unknown, isSilent: boolean) => boolean): Promise<T> {
    const pause = this.retries(request.signal, request.deadline, request.patience);
    for (;;) {
      const connection = new RequestConnection(request, this.#route);
      try {
        const response = await this.#send(request, connection);
        return this.#parse(await (await connection.read(response)).text(), response) as T;
      } catch (error) {
        connection.close();
        if (request.isSentOnce) throw error;
        const isFull = error instanceof Unavailable && error.type === "queue_full";
        if (isFull && !request.headers?.["X-Tandem-Batch"]) throw error; // A batch may be larger than the queue.
        const mayRepeat = isSafe?.(error, connection.isSilent);
        await pause(error, request.method !== "POST" || mayRepeat);
      } finally {
        connection.close();
      }
    }
  }

  /** Sends a request once, and yields the frames of its answer. The first one has the id from the headers. */
  async *frames(request: Request): AsyncGenerator<Frame, void> {
    const headers = {
      ...request.headers,
      "Accept": `${framesType}, ${linesType};q=0.5, application/json;q=0.1`,
      "X-Tandem-Max-Pause": "1h", // The body of a loop may take long.
    };
    const connection = new RequestConnection(request, this.#route);
    try {
      const response = await this.#send({ ...request, headers }, connection);
      const type = response.headers.get("Content-Type") ?? "";
      if (!response.body || !(type.startsWith(framesType) || type.startsWith(linesType))) throw this.#foreign(response);
      connection.answered();
      const isLate = performance.now() - connection.countsFrom > maxLag;
      yield { type: "heartbeat", context: response.headers.get("X-Tandem-Context") ?? undefined, isLate };
      const [reader, parser] = [response.body.getReader(), new FrameParser()];
      onAbort(connection.signal, () => void reader.cancel().catch(() => {}));
      connection.silence = maxSilence;
      for (;;) {
        const { done, value } = await connection.wait(reader.read());
        if (done) throw connection.lost("the answer ended before the work did");
        for (const frame of parser.push(value)) {
          if (frame.instance) request.onInstance?.(frame.instance);
          if (frame.type === "end") { // The connection can only be used again if its answer was read to the end.
            while (!(await connection.wait(reader.read()).catch(() => ({ done: true }))).done);
          }
          yield frame;
          if (frame.type === "end") return;
        }
      }
    } finally {
      connection.close();
    }
  }

  /**
   * Returns a function to call after each failed attempt. That waits for the next attempt, or throws the error if there
   * is to be none. A request that is safe to repeat is also repeated after a lost connection.
   */
  retries(signal?: AbortSignal, deadline = Infinity, patience = Infinity): Pause {
    const begun = performance.now();
    let since: number | undefined;
    let step = 50;
    let closes = 0;
    return async (error, isSafe = false) => {
      if (!(error instanceof Unavailable || (isSafe && error instanceof ConnectionLost))) throw error;
      if (error.code === "busy" && !isSafe && !this.#route.waits) throw error;
      const now = performance.now();
      // Only a connection that is refused or breaks has not used up a part of the patience.
      if (error.cause === undefined && now >= begun + patience / 2) throw error;
      const mayBeRight = this.#route.hasAnswered || (isClosed(error.cause) && ++closes <= earlyCloses);
      const retry = Math.min(this.#route.options.retry ?? 30_000, mayBeRight ? Infinity : firstContact, patience);
      const left = (since ??= now) + retry - now;
      if (left <= 0) throw error;
      step = Math.min(step * 2, Math.max(1000, error instanceof Unavailable ? error.retryAfter : 0));
      const pause = Math.min(step * (0.5 + Math.random()), left);
      await sleep(Math.min(pause, deadline - now), signal);
      if (now + pause >= deadline) throw notBegun(error.message, error);
    };
  }

  /** Is like retries, for a caller that waits for a run or follows it. */
  outage(signal?: AbortSignal, deadline?: number): Outage {
    return new Outage(this.#route, () => this.retries(signal), signal, deadline);
  }

  /**
   * Is #sendTo for the first gateway that can serve, so no request runs twice. If none takes a connection, the error is
   * about the one that was named.
   */
  async #send(request: Request, connection: RequestConnection): Promise<Response> {
    this.#route.checkOnline(request.method, request.path);
    const isFollowUp = request.path[0] === "contexts";
    const { silence } = connection;
    const search = new Search(this.#route, isFollowUp ? this.#holder : this.#keyHolder);
    let failure: unknown;
    let refusal: unknown;
    for (let server = search.next(); server; server = search.next()) {
      connection.peer = this.#latest = server;
      connection.silence = silence;
      const headers = { ...request.headers, "X-Tandem-Failover": search.mayLeave ? "true" : undefined };
      try {
        const response = await this.#sendTo(server, { ...request, headers }, connection);
        if (failure) this.#route.prefer(server);
        if (!isFollowUp && request.method === "POST") this.#holder = server;
        return response;
      } catch (error) {
        const isRun = request.headers?.["Prefer"] ?? request.query?.call; // Its key holds at every gateway.
        if (error instanceof Unavailable && error.code === "key-running" && !isRun) this.#keyHolder = server;
        if (error instanceof Unavailable && error.code === "cannot-serve") {
          refusal = error;
          connection.sentAt = undefined;
          await search.refusedBy(server, connection.signal, request.deadline);
          request.withdrawn?.throwIfAborted();
          continue;
        }
        const isUnsent = connection.sentAt === undefined && error instanceof TandemError;
        const isUnreached = isUnsent && (error.code === "connect" || error.code === "tls");
        if (isUnreached || (isUnsent && error instanceof Timeout)) this.#route.passOver(server);
        if (!isUnreached) throw error;
        if (!failure || server === this.#route) failure = error;
      }
    }
    throw refusal ?? failure;
  }

  /** Returns the response if it is a success, and throws otherwise. */
  async #sendTo(server: Server, request: Request, connection: RequestConnection): Promise<Response> {
    const { method, path, query = {}, headers = {}, body, deadline = Infinity } = request;
    const found = this.#jobToken ?? this.#route.tokens.given();
    const given = typeof found === "object" ? await abortable(found, connection.signal) : found;
    this.#route.followRestart();
    const url = new URL("v1/" + path.map(encodeURIComponent).join("/"), server.url);
    for (const [name, value] of Object.entries(query)) {
      if (value !== undefined) url.searchParams.set(name, String(value));
    }
    const now = performance.now();
    if (now >= deadline) throw notBegun("its time was up before the request could be sent");
    const sent = new Headers(this.#route.options.headers);
    const hasGivenToken = given !== undefined || sent.has("Authorization");
    const secret = clean((hasGivenToken ? given : this.#route.tokens.saved()) ?? "");
    const all = {
      "Authorization": secret && `Bearer ${secret}`,
      "X-Tandem-For": this.#user,
      "X-Request-Timeout": request.sendsDeadline ? duration(deadline - now, "timeout") : undefined,
      ...headers,
    };
    for (const [name, value] of Object.entries(all)) {
      if (value && /[\0\r\n]/.test(value)) throw new TypeError(`the value for the header ${name} has a line break`);
      checkUTF8(`the header ${name}`, value);
      if (value) sent.set(name, latin1(encode(value))); // Headers take bytes, and the gateway reads them as UTF-8.
    }
    connection.authorization = sent.get("Authorization");
    [connection.countsFrom, connection.sentAt] = [request.countsFrom ?? now, now];
    const onSent = (isSent: boolean): void => void (connection.sentAt = isSent ? performance.now() : undefined);
    const upload = new Upload();
    // Work needs its whole request, but input is passed on as it arrives.
    const isInput = path[0] !== "actors" && path[2] === "messages";
    const isUnsent = (): boolean => upload.sent === "nothing" || (upload.sent === "part" && !isInput);
    const answer = this.#route.fetch(url, { method, headers: sent, body, signal: connection.signal }, onSent, upload);
    const { silence } = connection;
    connection.silence += Math.floor((body instanceof Blob ? body.size : (body?.length ?? 0)) / slowestUpload) * 1000;
    const response = await connection.wait(answer, (cause) => this.#unreached(cause, isUnsent()));
    connection.silence = silence;
    this.#route.hasAnswered = true;
    const instance = response.headers.get("X-Tandem-Instance");
    if (instance) request.onInstance?.(instance);
    if (response.ok) return response;
    if (!response.headers.get("Content-Type")?.startsWith("application/problem+json")) throw this.#foreign(response);
    throw this.#refused(this.#parse(await connection.wait(response.text()), response) as Problem, hasGivenToken);
  }

  /** Returns the error for a problem. If the token is at fault, it names a cluster that came from a file. */
  #refused(problem: Problem, hasGivenToken: boolean): TandemError {
    if (this.#jobToken && problem.code === "token") return errorOf({ ...problem, hint: tooLate });
    if (!this.#route.saved || (problem.status !== 401 && problem.status !== 403)) return errorOf(problem);
    const remedy = hasGivenToken
      ? "the token is from the options, $TANDEM_TOKEN or $TANDEM_TOKEN_FILE, which override a saved one"
      : `${this.#route.saved.remedy}, or pass a token`;
    const hint = problem.code === "token" ? remedy : problem.hint;
    return errorOf({ ...problem, detail: `${this.name}: ${problem.detail}`, hint });
  }

  #parse(text: string, response: Response): unknown {
    try {
      return parse(text);
    } catch {
      throw this.#foreign(response);
    }
  }

  /** Returns the error for an answer that no gateway has written. */
  #foreign({ status, headers, type }: Response): TandemError {
    const isRedirect = type === "opaqueredirect" || headers.has("Location");
    const what = isRedirect ? "a redirect" : `status ${status} and ${headers.get("Content-Type") ?? "no content"}`;
    const hint = "check that this is the address of a gateway, and look into the log of any proxy in front of it";
    return errorOf({ status, code: "http", detail: `${this.name} answered with ${what}`, hint });
  }

  /** Returns the error for a fetch that has got no answer. Only Node.js tells whether the request was sent. */
  #unreached(cause: unknown, isUnsent: boolean): TandemError {
    const { code = "", syscall, message } = systemError(cause);
    const detail = `no answer from the gateway at ${this.name}: ${message || code}`;
    // After the handshake, node:https reports damaged data with such codes, too. The work may then have begun.
    if (/CERT|_SSL_|_VERIFY_|^EPROTO$/.test(code) && (!this.#route.saved?.ca || syscall === "connect")) {
      const hint = this.#route.saved?.ca
        ? `only the saved authority is trusted; if the cluster has a new one, ${this.#route.saved.remedy}`
        : "check that the gateway has TLS, and that the token is whole and from its cluster; $NODE_EXTRA_CA_CERTS names an authority to trust";
      return new TandemError({ code: "tls", detail, hint, begun: false }, { cause });
    }
    if (syscall === "connect" || /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT)$/.test(code)) {
      this.#route.followRestart({ isUnreachable: true }); // A process that has ended keeps its id until it is reaped.
      return new Unavailable({ code: "connect", detail, hint: "check the address, and that the node runs" }, { cause });
    }
    if (isUnsent && isClosed(cause)) {
      const hint = "the request was not sent in full; check the network, and that nothing blocks the event loop for seconds";
      return new Unavailable({ code: "connect", detail, hint }, { cause });
    }
    const isCrossOrigin = isBrowser && !this.#route.hasAnswered && location.origin !== this.#route.url.origin;
    const hint = isCrossOrigin ? `check that the gateway runs, with --allow-origin ${location.origin}` : undefined;
    return new ConnectionLost({ code: "connection", detail, hint }, { cause });
  }
}
