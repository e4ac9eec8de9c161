// Tracks how much of a request Node.js has written, so that a request that cannot have begun is sent again.

/** A gateway closes a new connection that gets no request for 5 seconds. From this age on, a request could meet that close. */
const staleAge = 4500;

/** How long a stale connection must stay open before it is used. */
const closeWait = 1000;

/** A shorter pause of the event loop does not count as a stall. */
const minStall = 100;

/** From this age on, a connection that is not stale is used at once. On a slow event loop, a check would make it stale. */
const urgentAge = 1000;

/** How often a request checks its connection while the event loop keeps stalling. */
const maxChecks = 3;

/** The system takes a chunk up to this size in one write. */
const shortChunk = 16 << 10;

const { setImmediate, setTimeout } = globalThis; // The fake timers of a user's test must not hold up requests.

/** When the event loop was last known to have read its sockets. */
let polledAt = -Infinity;

/** Resolves after the event loop has read its sockets. A single immediate may run before that. */
export const poll = (): Promise<void> => new Promise((resolve) => setImmediate(() => setImmediate(resolve)));

/** The progress of one request. */
export class Upload {
  /** How much may have reached the gateway. It stays "all" if the transport does not tell, as in a browser. */
  sent: "nothing" | "part" | "all" = "all";
  /** The transport sets it when the request fails. Nothing is written afterwards. */
  hasFailed = false;
  #began = 0;

  /** Notes that the request begins to wait for a connection. */
  begin(): void {
    this.sent = "nothing";
    this.hasFailed = false;
    this.#began = performance.now();
  }

  get isStale(): boolean {
    return performance.now() - this.#began >= staleAge;
  }

  /** Yields the chunks of a body of that size. The caller writes each before it asks for the next, and the headers with the first. */
  async *chunks(body: AsyncIterable<Uint8Array> | Iterable<Uint8Array>, size: number): AsyncGenerator<Uint8Array, void> {
    for await (const chunk of body) {
      if (this.sent === "nothing") await this.#noticeClose();
      // While the last byte is held back, the request is certainly incomplete.
      const isLongEnd = chunk.length === size && size > shortChunk;
      for (const piece of isLongEnd ? [chunk.subarray(0, -1), chunk.subarray(-1)] : [chunk]) {
        if (this.hasFailed) throw new Error("the request has failed");
        size -= piece.length;
        this.sent = size > 0 ? "part" : "all";
        yield piece;
      }
    }
  }

  /** Lets Node.js notice a connection that was closed during a stall. It would otherwise write first, and read later. */
  async #noticeClose(): Promise<void> {
    if (performance.now() - Math.min(polledAt, this.#began) < minStall) return;
    for (let n = 0; n < maxChecks && !this.hasFailed; n++) {
      if (this.isStale) await new Promise((resolve) => setTimeout(resolve, closeWait));
      else if (performance.now() - this.#began >= urgentAge) return;
      const before = performance.now();
      await poll();
      polledAt = before;
      if (performance.now() - before < minStall) return;
    }
  }
}
