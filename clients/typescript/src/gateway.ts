import { ConnectionLost, errorOf, type Problem, TandemError, Timeout, Unavailable } from "./errors.js";
import { type Frame, FrameParser } from "./frames.js";
import { latin1, parse } from "./json.js";
import { defaultToken, isBrowser, variable, withoutTimeouts } from "./platform.js";
import { encode } from "./streams.js";
import { after, onAbort, sleep, Slots } from "./waiting.js";

export interface ClientOptions {
  /** The gateway. By default `$TANDEM_GATEWAY`, then `$GATEWAY`; in a browser, the origin of the page. */
  url?: string | URL;
  /** A token, or a function that returns the current one. By default `$TANDEM_TOKEN`, then `$TANDEM_TOKEN_FILE`. */
  token?: string | (() => string | Promise<string>);
  /** For whom the client asks. Others see this name after that of the token. */
  onBehalfOf?: string;
  /** For how many milliseconds to repeat a request whose work has not begun. By default 30,000. */
  retry?: number;
  /** Whether work that a job starts gets the job's deadline, trace and cancel. By default true. */
  parent?: boolean;
  /** How many connections work may hold at once. By default 5 in a browser, and no limit elsewhere. */
  connections?: number;
  /** More headers for every request, such as those that a proxy asks for. */
  headers?: Record<string, string>;
}

export interface Request {
  method: "GET" | "POST" | "DELETE";
  /** The elements of the path after /v1. */
  path: readonly string[];
  query?: Record<string, string | number | boolean | undefined>;
  headers?: Record<string, string | undefined>;
  body?: string | Uint8Array | Blob;
  signal?: AbortSignal;
  /** How many milliseconds the gateway may be silent. */
  silence?: number;
}

/** A gateway sends a heartbeat every 3 seconds, so after this time its machine or the network is gone. */
export const maxSilence = 30_000;

/** How long to retry if the gateway has never answered. The address is then most likely wrong. */
const firstContact = 2000;

const framesType = "application/vnd.tandem.frames";
const linesType = "application/x-ndjson";

/** The HTTP side of a client. */
export class Gateway {
  readonly url: URL;
  /** Browsers open six connections to a host. Work takes five of them, so that a cancel always has one. */
  readonly connections: Slots;
  readonly #options: ClientOptions;
  #hasAnswered = false;

  constructor(options: ClientOptions) {
    const { connections = isBrowser ? 5 : Infinity } = options;
    if (!(connections >= 1)) throw new RangeError(`connections is ${connections}, but must be at least 1`);
    this.url = baseURL(options.url ?? variable("TANDEM_GATEWAY") ?? variable("GATEWAY"));
    this.connections = new Slots(connections);
    this.#options = options;
  }

  /** Sends a request and returns its answer. It repeats what has not begun, and every GET and DELETE. */
  async json<T>(request: Request): Promise<T> {
    const pause = this.retries(request.signal);
    for (;;) {
      const line = new Line(request);
      try {
        const response = await this.#send(request, line);
        return this.#parse(await line.wait(response.text()), response) as T;
      } catch (error) {
        line.close();
        await pause(error, request.method !== "POST");
      } finally {
        line.close();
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
    const line = new Line(request);
    try {
      const response = await this.#send({ ...request, headers }, line);
      const type = response.headers.get("Content-Type") ?? "";
      if (type === "application/octet-stream" && response.headers.has("X-Tandem-Context")) { // An older gateway.
        yield { type: "end", result: new Uint8Array(await line.wait(response.arrayBuffer())) };
        return;
      }
      if (!response.body || !(type.startsWith(framesType) || type.startsWith(linesType))) throw this.#foreign(response);
      yield { type: "heartbeat", context: response.headers.get("X-Tandem-Context") ?? undefined };
      const [reader, parser] = [response.body.getReader(), new FrameParser()];
      onAbort(line.signal, () => void reader.cancel().catch(() => {}));
      line.silence = maxSilence;
      for (;;) {
        const { done, value } = await line.wait(reader.read());
        if (done) throw lost("the answer ended before the work did");
        for (const frame of parser.push(value)) {
          if (frame.type === "end") { // The connection can only be used again if its answer was read to the end.
            while (!(await line.wait(reader.read()).catch(() => ({ done: true }))).done);
          }
          yield frame;
          if (frame.type === "end") return;
        }
      }
    } finally {
      line.close();
    }
  }

  /**
   * Returns a function to call after each failed attempt. That waits for the next attempt, or throws the error if there
   * is to be none. A request that is safe to repeat is also repeated after a lost connection.
   */
  retries(signal?: AbortSignal, deadline = Infinity): (error: unknown, isSafe?: boolean) => Promise<void> {
    let since: number | undefined;
    let step = 50;
    return async (error, isSafe = false) => {
      if (!(error instanceof Unavailable || (isSafe && error instanceof ConnectionLost))) throw error;
      const now = performance.now();
      const retry = Math.min(this.#options.retry ?? 30_000, this.#hasAnswered ? Infinity : firstContact);
      const left = (since ??= now) + retry - now;
      if (left <= 0) throw error;
      step = Math.min(step * 2, Math.max(1000, error instanceof Unavailable ? error.retryAfter : 0));
      await sleep(Math.min(step * (0.5 + Math.random()), left, deadline - now), signal);
      if (performance.now() < deadline) return;
      const detail = `the work has not begun in time: ${error.message}`;
      throw new Timeout({ code: "deadline", detail, begun: false }, { cause: error });
    };
  }

  /** Returns the response if it is a success, and throws otherwise. */
  async #send({ method, path, query = {}, headers = {}, body }: Request, line: Line): Promise<Response> {
    const url = new URL("v1/" + path.map(encodeURIComponent).join("/"), this.url);
    for (const [name, value] of Object.entries(query)) {
      if (value !== undefined) url.searchParams.set(name, String(value));
    }
    const { token = defaultToken, onBehalfOf } = this.#options;
    const secret = (typeof token === "string" ? token : await token())?.trim();
    const all = { "Authorization": secret && `Bearer ${secret}`, "X-Tandem-For": onBehalfOf, ...headers };
    const sent = new Headers(this.#options.headers);
    for (const [name, value] of Object.entries(all)) {
      if (value && /[\0\r\n]/.test(value)) throw new TypeError(`the value for the header ${name} has a line break`);
      if (value) sent.set(name, latin1(encode(value))); // Headers take bytes, and the gateway reads them as UTF-8.
    }
    const response = await line.wait(
      fetch(url, {
        method,
        headers: sent,
        body: body as BodyInit | undefined,
        signal: line.signal,
        redirect: "manual",
        cache: method === "GET" ? "no-store" : undefined, // Chromium would let equal requests wait for each other.
        keepalive: isBrowser && method === "DELETE", // Users press Stop and close the page.
        ...withoutTimeouts,
      }),
      (cause) => this.#unreached(cause),
    );
    this.#hasAnswered = true;
    if (response.ok) return response;
    if (!response.headers.get("Content-Type")?.startsWith("application/problem+json")) throw this.#foreign(response);
    throw errorOf(this.#parse(await line.wait(response.text()), response) as Problem);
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
    return errorOf({ status, code: "http", detail: `${this.url.href} answered with ${what}`, hint });
  }

  /** Returns the error for a fetch that has got no answer. Only Node.js tells whether the request was sent. */
  #unreached(cause: unknown): TandemError {
    const { code = "", syscall, message } = ((cause as Error).cause ?? cause) as NodeJS.ErrnoException;
    const detail = `no answer from the gateway at ${this.url.href}: ${message || code}`;
    if (syscall === "connect" || /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT)$/.test(code)) {
      return new Unavailable({ code: "connect", detail, hint: "check the address, and that the node runs" }, { cause });
    }
    if (/CERT|_SSL_|_VERIFY_/.test(code)) {
      const hint = "check that the gateway has TLS; $NODE_EXTRA_CA_CERTS names an authority to trust";
      return new TandemError({ code: "tls", detail, hint, begun: false }, { cause });
    }
    const isCrossOrigin = isBrowser && !this.#hasAnswered && location.origin !== this.url.origin;
    const hint = isCrossOrigin ? `check that the gateway runs, with --allow-origin ${location.origin}` : undefined;
    return new ConnectionLost({ code: "connection", detail, hint }, { cause });
  }
}

function baseURL(address: string | URL | undefined): URL {
  let text = address?.toString().trim() ?? (isBrowser ? "/" : "");
  if (!text) throw new TypeError("no gateway: pass its url, or set $TANDEM_GATEWAY");
  if (isBrowser && text.startsWith("/")) text = location.origin + text;
  if (!text.includes("://")) text = "http://" + text;
  // These errors do not repeat the address, which may have a password.
  if (!/^https?:/i.test(text) || !URL.canParse(text)) throw new TypeError("the url must be like http://host:port");
  const url = new URL(text);
  if (url.username || url.password) throw new TypeError("the url may not have a password; pass a token or headers");
  if (!url.pathname.endsWith("/")) url.pathname += "/";
  return url;
}

function lost(why: string, cause?: unknown): ConnectionLost {
  return new ConnectionLost({ code: "connection", detail: `lost the connection to the gateway: ${why}` }, { cause });
}

/** The connection of one request. It closes when the request's signal aborts, or when the gateway stays silent. */
class Line {
  silence: number;
  readonly #control = new AbortController();
  readonly #forget: () => void;

  constructor({ signal, silence = maxSilence }: Request) {
    this.silence = silence;
    this.#forget = onAbort(signal, (reason) => this.#control.abort(reason));
  }

  get signal(): AbortSignal {
    return this.#control.signal;
  }

  /** Waits for the network. It throws the reason of the signal, or what explain makes of another failure. */
  async wait<T>(step: Promise<T>, explain = (cause: unknown): Error => lost(String(cause), cause)): Promise<T> {
    // After a pause of this process, timers run before waiting data is read. So a second timer follows the first.
    let stopTimer = after(this.silence - 1000, () => {
      stopTimer = after(1000, () => this.#control.abort(lost(`it was silent for ${this.silence / 1000} s`)));
    });
    try {
      const value = await step;
      this.signal.throwIfAborted();
      return value;
    } catch (cause) {
      this.signal.throwIfAborted();
      throw explain(cause);
    } finally {
      stopTimer();
    }
  }

  close(): void {
    this.#forget();
    this.#control.abort();
  }
}
