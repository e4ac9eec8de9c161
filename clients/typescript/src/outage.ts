// Waiting for a run, and following it, while the cluster is away.

import { ConnectionLost, NotFound, TandemError, Unavailable } from "./errors.js";
import type { Route } from "./route.js";
import { sleep } from "./waiting.js";

const maxPause = 2000;

/** A shorter outage gets no warning. */
const warnAfter = 3000;
const remindEvery = 300_000;

/** A server that has lost its history denies a run until the run's node has connected again. */
const relearnTime = 20_000;

/** Waits for the next attempt, or throws the error if there is to be none. */
export type Pause = (error: unknown, isSafe?: boolean) => Promise<void>;

/** Paces the requests about one run. Only the option `retry` limits them, if the user has given it. */
export class Outage {
  readonly #route: Route;
  readonly #retries: () => Pause;
  readonly #signal: AbortSignal | undefined;
  readonly #deadline: number;
  #limited: Pause;
  #isFound = false;
  #step = 0;
  #failedAt = -Infinity;
  #warnAt = Infinity;

  /** @param retries Returns the pauses of other requests. */
  constructor(route: Route, retries: () => Pause, signal?: AbortSignal, deadline = Infinity) {
    this.#route = route;
    this.#retries = retries;
    this.#signal = signal;
    this.#deadline = deadline;
    this.#limited = retries();
  }

  /** Notes that the cluster has told of the run. */
  end(): void {
    this.#limited = this.#retries();
    this.#isFound = true;
    this.#step = 0;
  }

  /** Waits for the next attempt, and reports whether time is left for it. It throws an error that waiting does not cure. */
  async endure(error: unknown): Promise<boolean> {
    const { options, hasAnswered, saved } = this.#route;
    const mayBeWrong = !hasAnswered && !saved && this.#deadline === Infinity;
    if (options.retry !== undefined || mayBeWrong) return this.#limited(error, true).then(() => true);
    if (!(error instanceof TandemError)) throw error;
    const now = performance.now();
    if (this.#isPassing(error)) this.#failedAt = now;
    else if (!(this.#isFound && error instanceof NotFound && now < this.#failedAt + relearnTime)) throw error;
    if (now >= this.#deadline) return false;
    if (this.#step === 0) this.#warnAt = now + warnAfter;
    if (now >= this.#warnAt) {
      this.#warnAt = now + remindEvery;
      (options.onOutage ?? warn)(error);
    }
    this.#step = Math.min(Math.max(100, this.#step * 2), maxPause);
    await sleep(Math.min(this.#step * (0.5 + Math.random() / 2), this.#deadline - now), this.#signal);
    return true;
  }

  /** Reports whether error looks like an outage, which waiting may cure. */
  #isPassing(error: TandemError): boolean {
    if (error instanceof Unavailable || error instanceof ConnectionLost || [429, 504].includes(error.status)) return true;
    // Some proxies answer with 404 while they have no gateway.
    return error.code === "http" && (error.status >= 500 || (error.status === 404 && this.#isFound));
  }
}

function warn(error: TandemError): void {
  console.warn(`tandem: still waiting for a run: ${error.message}`);
}
