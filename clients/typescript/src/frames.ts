import type { Exit, Problem } from "./errors.js";
import { parse } from "./json.js";
import { concat, decode } from "./streams.js";

/** What a job has reported last. */
export interface Progress {
  done: number;
  total?: number;
  text?: string;
}

/** One message of an answer. docs/gateway.md describes the types. */
export interface Frame {
  type: string;
  /** How many raw bytes follow the frame's line. */
  size?: number;
  seq?: number;
  context?: string;
  instance?: string;
  value?: unknown;
  result?: unknown;
  /** In lines of JSON, output that is not UTF-8 is here, as base64. */
  bytes?: string;
  problem?: Problem;
  exit?: Exit;
  /** The page of a program that has failed. */
  link?: string;
  /** The last frame of a run has this, unless only the connection has ended. */
  run?: { result_is_bytes?: boolean };
  progress?: Progress;
  /** How many bytes the frame took in the answer. The parser sets it. */
  length?: number;
  /** Whether the request may have reached the gateway long after its timeout began. The client sets it. */
  isLate?: boolean;
}

const newline = 10;

/** Splits an answer into frames: lines of JSON, some of which are followed by raw bytes. */
export class FrameParser {
  #line: Uint8Array[] = [];
  #raw: { frame: Frame; data: Uint8Array; filled: number } | undefined;

  /** Takes the next bytes of the answer, and yields the frames that they complete. */
  *push(chunk: Uint8Array): Generator<Frame, void> {
    for (;;) {
      if (this.#raw) {
        const { frame, data, filled } = this.#raw;
        const part = chunk.subarray(0, data.length - filled);
        data.set(part, filled);
        chunk = chunk.subarray(part.length);
        this.#raw.filled += part.length;
        if (this.#raw.filled < data.length) return;
        this.#raw = undefined;
        yield { ...frame, [frame.type === "end" ? "result" : "value"]: data };
      }
      const end = chunk.indexOf(newline);
      this.#line.push(end < 0 ? chunk : chunk.subarray(0, end));
      if (end < 0) return;
      chunk = chunk.subarray(end + 1);
      const line = concat(this.#line.splice(0));
      if (line.length === 0) continue;
      const frame = parse(decode(line)) as Frame;
      frame.length = line.length + (frame.size ?? 0);
      if (frame.size === undefined) yield frame;
      else this.#raw = { frame, data: new Uint8Array(frame.size), filled: 0 };
    }
  }
}
