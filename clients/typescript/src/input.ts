import { ConnectionLost, TandemError, Unavailable } from "./errors.js";
import type { Gateway } from "./gateway.js";
import { bytesOf, stringify } from "./json.js";
import { concat, encode, itemsOf, type Source, toBytes } from "./streams.js";
import { Changes } from "./waiting.js";

/** The most bytes in one request, unless a single message has more. nginx allows that much by default. */
const maxPiece = 1 << 20;

/** The body of one request: lines of JSON, a part of a stream of bytes, or one message of bytes. */
interface Piece {
  kind: "lines" | "bytes" | "whole";
  parts: Uint8Array[];
  size: number;
  end: boolean;
  isSent: boolean;
}

/** What an Input needs to know of its work. */
export interface Receiver {
  /** Whether the work is a program, which takes text as bytes. */
  isProgram: boolean;
  /** Resolves to the path for messages, once the work has started. */
  path(): Promise<string[]>;
  /** Breaks off the request that is on its way. */
  signal: AbortSignal;
  /** Is called if input may have been lost, so that the work must not go on. */
  fail(error: unknown): void;
  /** Is called if a gateway does not know the work. That has ended, or else it would wait for its input for ever. */
  miss(error: unknown): void;
}

/** The error of input for work that has ended, or reads no more. */
export class InputClosed extends TandemError {
  override name = "InputClosed";

  constructor() {
    super({ code: "no-stream", detail: "the work takes no more input" });
  }
}

/**
 * Sends input to running work, in one request after the other. While one is on its way, the next one fills.
 *
 * A single request would be simpler, but browsers cannot stream its body over HTTP/1.1, Node.js keeps a copy of all
 * that it has sent, and proxies limit its size.
 */
export class Input {
  readonly #gateway: Gateway;
  readonly #to: Receiver;
  readonly #changes = new Changes();
  readonly #sources = new Set<AsyncGenerator>();
  #turn: Promise<unknown> = Promise.resolve();
  #next: Piece | undefined;
  #isSending = false;
  #isEnded = false;
  #isClosed = false;

  constructor(gateway: Gateway, to: Receiver) {
    this.#gateway = gateway;
    this.#to = to;
  }

  /** Sends one message. */
  send(value: unknown): Promise<void> {
    return this.#inTurn(() => {
      const bytes = !this.#to.isProgram && bytesOf(value);
      return bytes ? this.#append("whole", new Uint8Array(bytes)) : this.#add(value);
    });
  }

  /** Sends all of a source, and then ends the input if told so. */
  feed(source: Source, end: boolean): Promise<void> {
    const items = itemsOf(source);
    this.#sources.add(items);
    return this.#inTurn(async () => {
      for await (const item of items) await this.#add(item);
      this.#sources.delete(items);
      if (!end || this.#isEnded) return undefined;
      return this.#append(this.#next?.kind === "bytes" ? "bytes" : "lines", new Uint8Array(), true);
    });
  }

  /** Starts no more requests, and cancels the sources, which may be other jobs. */
  close(): void {
    this.#isClosed = true;
    for (const items of this.#sources) items.return(undefined).catch(() => {}); // Their feed reports errors.
    this.#sources.clear();
    this.#changes.notify();
  }

  /** Calls add after all earlier calls, and waits until the gateway has the piece that it returns. */
  async #inTurn(add: () => Promise<Piece | undefined>): Promise<void> {
    const added = this.#turn.then(add);
    this.#turn = added.catch(() => {}); // The next line throws the error.
    const piece = await added;
    await this.#changes.until(() => !piece || piece.isSent || this.#isClosed);
    if (piece && !piece.isSent) throw new InputClosed();
  }

  async #add(item: unknown): Promise<Piece | undefined> {
    const bytes = this.#to.isProgram ? toBytes(item) : bytesOf(item);
    if (!bytes) return this.#append("lines", encode(stringify(item, "message") + "\n"));
    let last: Piece | undefined;
    for (let at = 0; at < bytes.length; at += maxPiece) { // The copy lets the source use its buffer again.
      last = await this.#append("bytes", new Uint8Array(bytes.subarray(at, at + maxPiece)));
    }
    return last;
  }

  /** Waits until there is room for part, and returns the piece that has it. */
  async #append(kind: Piece["kind"], part: Uint8Array, end = false): Promise<Piece> {
    const fits = (next: Piece): boolean =>
      next.kind === kind && kind !== "whole" && next.size + part.length <= maxPiece;
    await this.#changes.until(() => this.#isClosed || !this.#next || fits(this.#next));
    if (this.#isClosed || this.#isEnded) throw new InputClosed();
    const piece = (this.#next ??= { kind, parts: [], size: 0, end, isSent: false });
    piece.parts.push(part);
    piece.size += part.length;
    this.#isEnded = piece.end = end;
    if (!this.#isSending) void this.#sendAll();
    return piece;
  }

  async #sendAll(): Promise<void> {
    this.#isSending = true;
    try {
      const path = await this.#to.path();
      for (let piece; (piece = this.#next) && !this.#isClosed; piece.isSent = true) {
        this.#next = undefined;
        this.#changes.notify();
        await this.#gateway.json({
          method: "POST",
          path,
          query: { end: piece.end || undefined, whole: piece.kind === "whole" || undefined },
          headers: { "Content-Type": piece.kind === "lines" ? "application/x-ndjson" : "application/octet-stream" },
          body: concat(piece.parts.splice(0)),
          signal: this.#to.signal,
          silence: Infinity, // The answer comes when the work has read the input.
        });
      }
    } catch (error) {
      const code = error instanceof TandemError ? error.code : "";
      if (!this.#isClosed && code === "context-not-found") this.#to.miss(error);
      else if (!this.#isClosed && code !== "no-stream" && code !== "canceled") this.#to.fail(inputLost(error));
      this.#isClosed = true;
    }
    this.#isSending = false;
    this.#changes.notify();
  }
}

/** Returns the error for input that was not sent. The work has begun, so that may not be Unavailable. */
function inputLost(cause: unknown): unknown {
  if (!(cause instanceof Unavailable)) return cause;
  const { code, status, message } = cause;
  return new ConnectionLost({ code, status, detail: `send input: ${message}` }, { cause });
}
