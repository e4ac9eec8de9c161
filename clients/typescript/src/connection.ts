// The connection of one request, and the timers that close it.

import { ConnectionLost, Timeout } from "./errors.js";
import { after, onAbort } from "./waiting.js";

/** A gateway sends a heartbeat every 3 seconds, so after this time its machine or the network is gone. */
// Limit (typescript): Silence of a gateway during a stream: {milliseconds}. The job fails with `ConnectionLost`; an
// attached job attaches again.
export const maxSilence = 30_000;

/** How often a request that gets no heartbeats looks for other signs of life. */
const probeInterval = 5000;

/** By how many milliseconds the gateway's count of a timeout may lag behind that of the client. */
export const maxLag = 250;

/** What a RequestConnection knows of its gateway. */
export interface Peer {
  /** What errors call the gateway. */
  readonly name: string;
  /** Grows whenever the gateway shows that it lives, on any connection. */
  signs: number;
  /** Asks for such a sign, until signal aborts. authorization is the header of that name. */
  probe(signal: AbortSignal, authorization: string | null): void;
}

export interface Limits {
  signal?: AbortSignal;
  /** Is like signal, but only until the request is sent. */
  withdrawn?: AbortSignal;
  /** How many milliseconds the gateway may be silent. With Infinity, it must answer other requests meanwhile. */
  silence?: number;
  /** Shortens silence, and the time for repeating the request, to so many milliseconds. */
  patience?: number;
  /** When the work must have begun, by performance.now. */
  deadline?: number;
}

/** Returns the error for work whose time was up before any request for it was sent. */
export function notBegun(why: string, cause?: unknown): Timeout {
  return new Timeout({ code: "deadline", detail: `the work has not begun in time: ${why}`, begun: false }, { cause });
}

/** It closes when the request's signal aborts, when the gateway stays silent, or if it is unanswered too long. */
export class RequestConnection {
  silence: number;
  /** Whether the silence of the gateway has closed the connection. */
  isSilent = false;
  /** The time from which the timeout in the request's header counts. */
  countsFrom = 0;
  /** When the request got its connection. If fetch does not tell, it is when fetch was called. */
  sentAt: number | undefined;
  /** The request's header of that name, for probes. */
  authorization: string | null = null;
  /** The gateway to which the request goes. It changes if that takes no connection. */
  peer: Peer;
  readonly #patience: number;
  readonly #control = new AbortController();
  readonly #undo: (() => void)[];
  #stopDeadline: () => void;

  constructor({ signal, withdrawn, silence = maxSilence, patience = Infinity, deadline = Infinity }: Limits, peer: Peer) {
    this.#patience = patience;
    this.peer = peer;
    this.silence = silence;
    this.#undo = [
      onAbort(signal, (reason) => this.#control.abort(reason)),
      onAbort(withdrawn, (reason) => this.sentAt === undefined && this.#control.abort(reason)),
    ];
    this.#stopDeadline = after(deadline - performance.now(), () => this.#expire());
  }

  get signal(): AbortSignal {
    return this.#control.signal;
  }

  /** Ends the deadline, because the gateway has the request, and a cancel can reach its work. */
  answered(): void {
    this.#stopDeadline();
  }

  #expire(): void {
    const detail = `no answer in time from the gateway at ${this.peer.name}`;
    const giveUp = (): void => this.#control.abort(new Timeout({ code: "deadline", detail }));
    if (this.sentAt === undefined) {
      this.#control.abort(notBegun(`no token or no connection for the gateway at ${this.peer.name}`));
    } else if (this.sentAt - this.countsFrom > maxLag) {
      giveUp();
    } else { // The gateway is about to answer, and knows whether the work has begun.
      this.#stopDeadline = after(maxLag, giveUp);
    }
  }

  lost(why: string, cause?: unknown): ConnectionLost {
    const detail = `lost the connection to the gateway at ${this.peer.name}: ${why}`;
    return new ConnectionLost({ code: "connection", detail }, { cause });
  }

  /** Waits for the network. It throws the reason of the signal, or what explain makes of another failure. */
  async wait<T>(step: Promise<T>, explain = (cause: unknown): Error => this.lost(String(cause), cause)): Promise<T> {
    const stopTimer = this.silence === Infinity ? this.#watchPeer() : this.#watchConnection();
    try {
      const value = await step;
      this.signal.throwIfAborted();
      if (!(value instanceof Response) || value.ok) this.peer.signs++; // A proxy's error page is no sign.
      return value;
    } catch (cause) {
      this.signal.throwIfAborted();
      throw explain(cause);
    } finally {
      stopTimer();
    }
  }

  /** Returns the body of response. Each piece of it ends a silence, so a slow link may take any time. */
  async read({ body }: Response): Promise<Blob> {
    const pieces = [];
    for (const reader = body?.getReader(); reader; ) {
      const { done, value } = await this.wait(reader.read());
      if (done) break;
      pieces.push(value);
    }
    return new Blob(pieces);
  }

  /** Closes the connection after its time of silence, and returns the function that prevents it. */
  #watchConnection(): () => void {
    // After a pause of this process, timers run before waiting data is read. So a second timer follows the first.
    const silence = Math.min(this.silence, this.#patience);
    const last = Math.min(1000, silence / 2);
    let stopTimer = after(silence - last, () => {
      stopTimer = after(last, () => this.#closeAsSilent(silence));
    });
    return () => stopTimer();
  }

  /** Closes the connection if the gateway gives no sign of life, and returns the function that prevents it. */
  #watchPeer(): () => void {
    let [signs, silent] = [this.peer.signs, 0];
    const interval = Math.min(probeInterval, this.#patience / 4);
    const check = (): void => {
      silent = signs === this.peer.signs ? silent + interval : 0;
      signs = this.peer.signs;
      if (silent >= Math.min(maxSilence, this.#patience)) return this.#closeAsSilent(silent);
      if (silent > 0) this.peer.probe(this.signal, this.authorization);
      stopTimer = after(interval, check);
    };
    let stopTimer = after(interval, check);
    return () => stopTimer();
  }

  #closeAsSilent(ms: number): void {
    this.isSilent = true;
    this.#control.abort(this.lost(`it was silent for ${ms / 1000} s`));
  }

  close(): void {
    for (const each of this.#undo) each();
    this.#stopDeadline();
    this.#control.abort();
  }
}
