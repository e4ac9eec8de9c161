// The way to a client's gateway, which all of its requests share.

import type { Peer } from "./connection.js";
import { fetchTrusting, type Init } from "./https.js";
import { offline } from "./offline.js";
import { pageLeft } from "./page.js";
import { hasBuiltins, isBrowser } from "./platform.js";
import { type Choice, choose, httpsURLs, type Saved, successor } from "./saved.js";
import { Tokens } from "./token.js";
import { PinnedTrust } from "./trust.js";
import { nodeOptions } from "./undici.js";
import { Upload } from "./upload.js";
import { clientUserName } from "./user.js";
import { Slots, within } from "./waiting.js";

/** Gateways refuse a package that is too old for them. */
const version = "0.8.0";

/** How many milliseconds each request of a probe may take. */
const probeTimeout = 10_000;

/** Of a longer list, all servers may have been replaced, so the named gateway is tried early. */
const maxInTurn = 4;

export interface ClientOptions {
  /**
   * The gateway. By default `$TANDEM_GATEWAY`, then `$GATEWAY`, the cluster that `$TANDEM_USE` names, that of a running
   * `tandem local`, and the current one of `tandem login`. In a browser, it is the origin of the page. In a pool with
   * the setting `calls`, it is the node's gateway for jobs, unless an option or a variable names a cluster or a token.
   * A job takes no saved token unless `use` or its pool names the cluster.
   */
  url?: string | URL;
  /** In Node.js, a saved cluster, `"local"` or `"job"`, instead of `url`. It overrides the variables that name one. */
  use?: string;
  /**
   * A token, or a function that returns the current one. By default `$TANDEM_TOKEN`, then the file
   * `$TANDEM_TOKEN_FILE`, which is read again for each request, then the token of the local or saved cluster. In Node.js,
   * a token from `tandem server` also proves which server is the right one.
   */
  token?: string | (() => string | Promise<string>);
  /**
   * For whom the client asks: others see this name after that of the token, but it gives no rights. Characters that
   * cannot be printed are escaped, and a name that is too long is shortened.
   */
  onBehalfOf?: string | number | bigint;
  /**
   * For how many milliseconds to repeat a request whose work has not begun. By default 30,000, but only 2,000 while the
   * gateway has never answered. If it is given, it also limits how long `wait` and `attach` bear an outage.
   */
  retry?: number;
  /**
   * How many milliseconds the start of a queued run, or a request about runs, batches or schedules may take. Set it in a
   * web app. For `cancel`, `retryBatch` and `attach` without `follow`, it limits only silence, so a cancel still waits
   * for a job that cleans up.
   */
  queueTimeout?: number;
  /**
   * Is called when `wait` or `attach` has not reached its run for 3 seconds, and then every 5 minutes. By default, the
   * client writes a warning to the console.
   */
  onOutage?: (error: Error) => void;
  /**
   * Whether work that a job starts gets the job's deadline, trace and cancel; by default true. A call with the token of
   * a job ends with that job in any case. With false, work also outlives a request of `middleware`.
   */
  parent?: boolean;
  /**
   * How many connections work may hold at once; a job with `input` holds two. By default 5 in a browser, and no limit
   * elsewhere.
   */
  connections?: number;
  /** More headers for every request, such as those that a proxy asks for. A `traceparent` overrides the active span. */
  headers?: Record<string, string>;
}

/** One gateway of a cluster. */
export interface Server extends Peer {
  readonly url: URL;
}

/** A Route is also the Server that the options or the saved cluster name first. */
export class Route implements Server {
  /** Whether it leads to the gateway for jobs, where each request has the token of the job that makes it. */
  readonly isForJobs: boolean;
  tokens: Tokens;
  /** The name for whom the client asks, unless a call has its own. */
  readonly user: string;
  /** Browsers open six connections to a host. Work takes five of them, so that a cancel always has one. */
  readonly connections: Slots;
  /** Whether work may wait for a worker, or be tried again for that. */
  readonly waits: boolean;
  hasAnswered = false;
  /** Whether the gateway has accepted a fresh id for a run. */
  readonly clock = { isRight: false };
  /** Until then, by performance.now, requests look for no better server. */
  stayUntil = 0;
  signs = 0;
  #choice: Choice;
  readonly #noCluster: Error | undefined;
  /** All gateways of the cluster, in the order in which a request tries them. */
  #servers: readonly Server[];
  /** The stamp that came with them, or "". */
  #stamp: string;
  /** Those with an unfinished probe. */
  readonly #probed = new Set<Server>();
  readonly #trust = new PinnedTrust();

  constructor(readonly options: ClientOptions) {
    const { connections = isBrowser ? 5 : Infinity, headers = {} } = options;
    if (!(connections >= 1)) throw new RangeError(`connections is ${connections}, but must be at least 1`);
    try {
      this.#choice = choose(options.url ?? undefined, options.use, options.token !== undefined);
    } catch (error) {
      if (!offline.recorder) throw error;
      this.#noCluster = error as Error; // The module that a unit test imports may make a client.
      this.#choice = { url: new URL("http://tandem-testing.invalid") };
    }
    this.isForJobs = this.#choice.isForJobs ?? false;
    this.#servers = [this, ...(this.saved?.further ?? []).map((url) => this.#serverAt(url))];
    this.#stamp = this.saved?.stamp ?? "";
    this.tokens = new Tokens(options.token, this.saved);
    this.user = clientUserName(options.onBehalfOf);
    this.connections = new Slots(connections);
    this.waits = !Object.entries(headers).some((header) => /^x-tandem-wait,\s*(false|f|0)\s*$/i.test(header.join()));
    pageLeft(); // From now on, it notices that the visitor leaves.
  }

  get url(): URL {
    return this.#choice.url;
  }

  get saved(): Saved | undefined {
    return this.#choice.saved;
  }

  get name(): string {
    const title = this.isForJobs ? "the gateway for jobs" : this.saved?.title;
    return title ? `${this.url.href} (${title})` : this.url.href;
  }

  get servers(): readonly Server[] {
    const all = this.#servers;
    return all.length > maxInTurn ? [...new Set([...all.slice(0, 1), this, ...all])] : all;
  }

  /** Throws if a unit test forbids the request. That is no TandemError, which the tested code may take for an outage. */
  checkOnline(method: string, path: readonly string[]): void {
    if (offline.recorder?.()) {
      throw new Error(`${method} /v1/${path.join("/")} needs a cluster, but tandem-actors/testing records only new runs ` +
        "and schedules: mock this call, or test with `tandem local`");
    }
    if (this.#noCluster) throw this.#noCluster;
  }

  /** Notes that server has given no connection, so that later requests begin with the next one. */
  passOver(server: Server): void {
    if (this.#servers[0] === server) this.#servers = [...this.#servers.slice(1), server];
  }

  /** Makes later requests begin with server. */
  prefer(server: Server): void {
    this.#servers = [server, ...this.#servers.filter((other) => other !== server)];
  }

  /** Takes the gateways that a server has sent. The named one stays, and so does the one that is in use. */
  #learn(response: Response): Response {
    const [stamp, ...urls] = response.headers.get("X-Tandem-Servers")?.split(" ") ?? [];
    if (stamp && stamp !== this.#stamp) { // All requests that were under way get the same news.
      this.saved?.keepServers([stamp, ...urls].join(" "));
      const known = (url: URL): Server | undefined => this.#servers.find((server) => server.url.href === url.href);
      const sent = httpsURLs(urls).map((url) => known(url) ?? this.#serverAt(url));
      [this.#stamp, this.#servers] = [stamp, [...new Set([...this.#servers.slice(0, 1), this, ...sent])]];
    }
    return response;
  }

  #serverAt(url: URL): Server {
    const server: Server = {
      url,
      name: `${url.href} (${this.saved?.title})`,
      signs: 0,
      probe: (signal, authorization) => this.#probe(server, signal, authorization),
    };
    return server;
  }

  /** Takes the new address, token and authority of `tandem local`, if that was restarted. */
  followRestart({ isUnreachable = false } = {}): void {
    const next = successor(this.#choice, isUnreachable);
    if (!next) return;
    this.#choice = next;
    this.tokens = new Tokens(this.options.token, next.saved);
  }

  /** Sends a request. onSent is as for nodeOptions. */
  fetch(url: URL, request: Omit<Init, "upload">, onSent: (isSent: boolean) => void, upload = new Upload()): Promise<Response> {
    const init = { ...request, upload };
    // With it, the bare address of a server leads to its gateway. A browser would have to ask before it sends that.
    if (!isBrowser) init.headers.set("X-Tandem-Part", "gateway");
    if (!isBrowser) init.headers.set("X-Tandem-Client", version);
    if (this.saved?.ca && this.#stamp) {
      init.headers.set("X-Tandem-Servers", this.#stamp);
      return fetchTrusting(this.saved, url, init, onSent).then((response) => this.#learn(response));
    }
    if (this.saved?.ca) return fetchTrusting(this.saved, url, init, onSent);
    const usual = (): Promise<Response> => fetch(url, {
      ...request,
      body: init.body as BodyInit | undefined,
      redirect: "manual",
      cache: init.method === "GET" ? "no-store" : undefined, // Chromium would let equal requests wait for each other.
      keepalive: isBrowser && init.method === "DELETE", // Users press Stop and close the page.
      ...nodeOptions(onSent, upload),
    });
    return hasBuiltins && url.protocol === "https:" ? this.#trust.fetch(url, init, onSent, usual) : usual();
  }

  probe(signal: AbortSignal, authorization: string | null): void {
    this.#probe(this, signal, authorization);
  }

  /** Asks server for a sign of life in the background, unless a probe is under way, and counts it in `signs`. */
  #probe(server: Server, signal: AbortSignal, authorization: string | null): void {
    if (this.#probed.has(server)) return;
    this.#probed.add(server);
    const [livez, api] = [new URL("livez", server.url), new URL("v1/", server.url)];
    const ask = async (): Promise<void> => { // A proxy may pass on only the API, where a gateway answers with a problem.
      if (await this.#answers(livez, signal, null) || await this.#answers(api, signal, authorization)) server.signs++;
    };
    void ask().finally(() => this.#probed.delete(server));
  }

  /** Reports whether a gateway answers a request for url. It does so while it drains or stops, too. */
  #answers(url: URL, signal: AbortSignal, authorization: string | null): Promise<boolean> {
    const limits = { signal, deadline: performance.now() + probeTimeout };
    return within(limits, () => new Error("no answer"), async (limited = signal) => {
      const headers = new Headers(this.options.headers);
      if (authorization) headers.set("Authorization", authorization);
      const response = await this.fetch(url, { method: "GET", headers, signal: limited }, () => {});
      await response.arrayBuffer();
      const [status, type] = [response.status, response.headers.get("Content-Type")?.split(";")[0]];
      return type === "application/problem+json" ? status < 500 : type === "application/json" && status === 200;
    }).catch(() => false);
  }
}
