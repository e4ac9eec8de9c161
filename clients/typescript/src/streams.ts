// Adapters for the many forms in which JavaScript holds bytes.

import { itemsToClose, leavable } from "./iterators.js";
import { bytesOf } from "./json.js";
import { checkUTF8 } from "./loss.js";

/** Bytes, text, or a sequence of chunks or values. A readable stream of Node.js is an AsyncIterable. */
export type Source =
  | Blob
  | Uint8Array
  | ArrayBuffer
  | string
  | ReadableStream<unknown>
  | AsyncIterable<unknown>
  | Iterable<unknown>;

/** What the client uses of a writable stream of Node.js. */
export interface NodeWritable {
  write(chunk: Uint8Array, done: (error?: Error | null) => void): unknown;
  end(done: (error?: Error | null) => void): unknown;
  destroy(): unknown;
  on(event: "error", listener: (error: Error) => void): unknown;
}

/** Where output goes. The client waits for each write, also for a promise that the function returns. */
export type Sink = WritableStream<Uint8Array> | NodeWritable | ((chunk: Uint8Array) => unknown);

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export const encode = (text: string): Uint8Array => encoder.encode(text);
export const decode = (bytes: Uint8Array): string => decoder.decode(bytes);

export function concat(parts: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const all = new Uint8Array(parts.reduce((size, part) => size + part.length, 0));
  let at = 0;
  for (const part of parts) {
    all.set(part, at);
    at += part.length;
  }
  return all;
}

/** Yields the chunks or values of a source. A stream is canceled if the caller leaves early. */
export function itemsOf(source: Source): AsyncGenerator<unknown, void> {
  const isOneItem = typeof source === "string" || bytesOf(source);
  const items = itemsToClose(isOneItem ? [source] : source instanceof Blob ? source.stream() : source as Iterable<unknown>);

  async function* flat(): AsyncGenerator<unknown, void> {
    for await (const item of items) {
      if (item instanceof Blob) yield* itemsOf(item);
      else yield item;
    }
  }

  return leavable(flat(), () => items.close());
}

/** Returns the bytes of a chunk. Text becomes UTF-8. */
export function toBytes(chunk: unknown): Uint8Array {
  if (typeof chunk === "string") checkUTF8("the text for a program", chunk);
  const bytes = typeof chunk === "string" ? encode(chunk) : bytesOf(chunk);
  if (!bytes) throw new TypeError(`a program takes bytes or text, not a value of type ${typeof chunk}`);
  return bytes;
}

/** One interface for all kinds of Sink. */
export interface Writer {
  write(chunk: Uint8Array): unknown;
  close(): unknown;
  abort(reason: unknown): unknown;
}

/** onBroken is called when a stream fails or is closed, also while nothing is written. */
export function writerOf(sink: Sink, onBroken: (error: unknown) => void): Writer {
  if (typeof sink === "function") return { write: sink, close() {}, abort() {} };
  if ("getWriter" in sink) {
    const writer = sink.getWriter();
    writer.closed.catch(onBroken);
    return writer;
  }
  const isStandard = [globalThis.process?.stdout, globalThis.process?.stderr].some((stream) => stream === sink);
  let failure: Error | undefined;
  if (!isStandard) {
    const stream = sink as NodeWritable & { destroyed?: boolean; once?(event: "close", listener: () => void): unknown };
    const closed = (): void => onBroken(failure ?? new Error("the stream for the output was closed"));
    stream.on("error", (error) => onBroken((failure ??= error))); // Without a listener, Node.js would exit.
    stream.once?.("close", closed);
    if (stream.destroyed) closed();
  }
  const call = (method: (done: (error?: Error | null) => void) => unknown): Promise<void> =>
    new Promise((resolve, reject) => method((error) => (error ? reject(failure ?? error) : resolve())));
  return {
    write: (chunk) => call((done) => sink.write(chunk, done)),
    close: () => isStandard || call((done) => sink.end(done)),
    abort: () => isStandard || sink.destroy(),
  };
}
