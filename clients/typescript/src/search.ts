// The order in which one request tries the servers of a cluster.

import { isBrowser } from "./platform.js";
import type { Route, Server } from "./route.js";
import { within } from "./waiting.js";

/** Then no server is asked again whether it can serve. Behind one address, each new connection may lead to another. */
const maxRefusals = 6;

/** How many milliseconds a server may take to show that it runs, while one in trouble is at hand. */
const probeTimeout = 2000;

/** After a search that has found no better server, a client stays so many times as long, up to maxStay milliseconds. */
const stayFactor = 10;
const maxStay = 15_000;

/** If all servers that run refuse, it asks those to serve as well as they can, because calls work without a majority. */
export class Search {
  /** Whether a server in trouble should refuse the request. */
  mayLeave: boolean;
  readonly #route: Route;
  readonly #began = performance.now();
  readonly #refusals: Server[] = [];
  #queue: Server[];

  /** @param holder The only server that may get the request, if there is one. */
  constructor(route: Route, holder: Server | undefined) {
    this.#route = route;
    this.#queue = holder ? [holder] : [...route.servers];
    // A browser would have to ask before it sends the header.
    this.mayLeave = !holder && !isBrowser && this.#began >= route.stayUntil;
  }

  /** Returns the server for the next try, if one is left. After a refusal, later requests begin with that one. */
  next(): Server | undefined {
    if (this.#refusals.length === 0) return this.#queue.shift();
    if (this.#queue.length === 0 && this.mayLeave) {
      const now = performance.now();
      this.#route.stayUntil = now + Math.min(stayFactor * (now - this.#began), maxStay);
      this.#queue = [...new Set(this.#refusals)];
      this.mayLeave = false;
    }
    const server = this.#queue.shift();
    if (server) this.#route.prefer(server);
    return server;
  }

  /** Notes an answer with the code cannot-serve. After the first one, it drops the servers that do not answer soon. */
  async refusedBy(server: Server, signal: AbortSignal, deadline = Infinity): Promise<void> {
    if (this.#refusals.push(server) === 1) {
      const due = performance.now() + Math.min(probeTimeout, (deadline - performance.now()) / 4);
      const runs = await Promise.all(this.#queue.map((other) => this.#runs(other, signal, due)));
      this.#queue = this.#queue.filter((_, i) => runs[i]);
    }
    if (this.mayLeave && this.#refusals.length + this.#queue.length < maxRefusals) this.#queue.push(server);
  }

  #runs(server: Server, signal: AbortSignal, deadline: number): Promise<boolean> {
    return within({ signal, deadline }, () => new Error("no answer"), async (limited = signal) => {
      const init = { method: "GET", headers: new Headers(this.#route.options.headers), signal: limited };
      const response = await this.#route.fetch(new URL("livez", server.url), init, () => {});
      await response.arrayBuffer();
      return true;
    }).catch(() => false);
  }
}
