// Programs of pools with `protocol: lines`, and the files that go with them.

import { type Completed, type Exit, ExitError, FetchConflict, NotFound } from "./errors.js";
import type { Request } from "./gateway.js";
import { leavable } from "./iterators.js";
import { type Job, type Output, textOf } from "./job.js";
import { checkUTF8 } from "./loss.js";
import { type Manifest, manifestKey, type Marked } from "./manifest.js";
import { matches } from "./patterns.js";
import { concat, decode, itemsOf, type Sink, type Source, type Writer, writerOf } from "./streams.js";
import { type Entry, pack, unpack } from "./tar.js";
import { onAbort } from "./waiting.js";
import { jsonRequest, type WorkOptions } from "./work.js";

/** A pool, or a pool and one of its endpoints. */
export type Pool = string | readonly [pool: string, endpoint: string];

/** Files by their paths, or a list such as that of a file input, or what `fromDisk` returns. */
export type Files =
  | Record<string, Blob | Uint8Array | string>
  | Iterable<File | Entry>
  | AsyncIterable<File | Entry>;

export interface ProgramOptions {
  /** Sends standard error as standard output, in the order in which the program writes both. */
  merge?: boolean;
  /** More environment variables. The pool must accept them. */
  env?: Record<string, string>;
  /** The working directory. The pool must accept that. */
  dir?: string;
}

export interface SpawnOptions extends ProgramOptions, WorkOptions {
  /** The program's standard input, of any size. */
  input?: Source;
  /** Files for the job's directory. The pool must accept them. */
  send?: Files;
}

export interface ExecOptions extends SpawnOptions {
  /** Takes standard output, which is otherwise collected. A stream is closed at the end, and aborted on a failure. */
  stdout?: Sink;
  /** Takes standard error in the same way. */
  stderr?: Sink;
  /** Paths or patterns in the job's directory, to fetch after the program has ended. The pool must accept that. */
  fetch?: readonly string[];
  /**
   * Takes the fetched files, which are otherwise collected; `toDisk` returns such a function. A function that changes
   * entries on their way from `fromDisk` or to `toDisk` must copy the rest with `{ ...entry }`.
   */
  into?: (entries: AsyncIterable<Entry>) => Promise<void>;
  /** With false, neither an exit status other than 0 nor a missing file is an error. A FetchConflict still is. */
  check?: boolean;
}

/** Returns the request that runs a program. */
export function programRequest(
  pool: Pool,
  args: readonly string[],
  { merge, env, dir, send, fetch }: ExecOptions,
  input: boolean,
): Request {
  if (!Array.isArray(args)) throw new TypeError("the arguments of a program must be an array of strings");
  checkUTF8("the arguments, env, dir or fetch of a program", args, Object.entries(env ?? {}), dir, fetch);
  const [name, endpoint] = typeof pool === "string" ? [pool] : pool;
  const body = { args, input, merge, env, dir, files: send && true, fetch };
  return { ...jsonRequest(["exec", name], body), query: { endpoint } };
}

/** Returns the input of a job with files, which begins with their archive. The manifest learns what is sent. */
export function inputWith(files: Files, { input = [], fetch = [] }: ExecOptions, manifest?: Manifest): Source {
  if (typeof files === "string" || (Array.isArray(files) && typeof files[0] === "string")) {
    throw new TypeError('send takes no paths; use fromDisk(path) of "tandem-actors/disk"');
  }
  const rest = itemsOf(input);
  const first = rest.next(); // A stream of Node.js that fails before anybody reads it would end the process.
  first.catch(() => {});
  const leave = (): void => void rest.return().catch(() => {});

  async function* chunks(): AsyncGenerator<unknown, void> {
    try {
      const isWanted = (name: string): boolean => fetch.some((pattern) => matches(pattern, name));
      yield* pack(manifest ? manifest.record(entriesOf(files), isWanted) : entriesOf(files));
      const { done, value } = await first;
      if (!done) yield value;
      yield* rest;
    } finally {
      leave();
    }
  }

  return leavable(chunks(), leave);
}

async function* entriesOf(files: Files): AsyncGenerator<Entry, void> {
  if (Symbol.iterator in files || Symbol.asyncIterator in files) {
    for await (const each of files as AsyncIterable<File | Entry>) {
      yield each instanceof Blob ? entryOf(each.webkitRelativePath || each.name, each) : each;
    }
  } else {
    for (const [path, data] of Object.entries(files)) {
      checkUTF8(`the file ${JSON.stringify(path)}`, path, data);
      yield entryOf(path, data instanceof Blob ? data : new Blob([data as BlobPart]));
    }
  }
}

function entryOf(path: string, blob: Blob): Entry {
  const modified = blob instanceof File ? blob.lastModified : Date.now();
  const data = itemsOf(blob) as AsyncIterable<Uint8Array>;
  return { path, kind: "file", mode: 0o644, modified, size: blob.size, data };
}

/** How many bytes of standard error an ExitError quotes. */
const maxQuoted = 2048;

/** The reason with which a job is canceled if its output has nowhere to go. */
class OutputError extends Error {
  constructor(cause: unknown) {
    super(`the client cannot store the output: ${textOf(cause ?? "its stream was canceled")}`, { cause });
  }
}

/** What exec uses of a job. */
export type Attempts = Pick<Job<Output, Exit>, typeof Symbol.asyncIterator | "result" | "close" | "link">;

/** Opens a program's job, and passes on or collects all of its output. */
export async function complete(
  open: (signal: AbortSignal) => Promise<Attempts>,
  options: ExecOptions,
  manifest?: Manifest,
): Promise<Completed> {
  const collected = { stdout: [] as Uint8Array[], stderr: [] as Uint8Array[] };
  const stop = new AbortController();
  const broken = (error: unknown): void => stop.abort(new OutputError(error));
  const stdout = writerOf(options.stdout ?? ((chunk) => collected.stdout.push(chunk)), broken);
  const isShared = options.stderr !== undefined && options.stderr === options.stdout;
  const stderr = isShared ? stdout : writerOf(options.stderr ?? ((chunk) => collected.stderr.push(chunk)), broken);
  const writers = [...new Set<Writer>([stdout, stderr])];
  const files = new Map<string, Blob>();
  let missing = options.fetch ?? [];
  let quoted = new Uint8Array();

  /** Writes the program's output, and yields the archive that follows it. */
  async function* split(job: AsyncIterator<{ stream: string; data: Uint8Array }>): AsyncGenerator<Uint8Array, void> {
    for (let next = await job.next(); !next.done; next = await job.next()) {
      const { stream, data } = next.value;
      if (stream === "files") yield data;
      else await (stream === "stdout" ? stdout : stderr).write(data);
      if (stream === (options.merge ? "stdout" : "stderr")) {
        quoted = concat([quoted, data.subarray(-maxQuoted)]).subarray(-maxQuoted);
      }
    }
  }

  /** Notes which patterns have matched. The archive comes from another machine, so it may hold nothing else. */
  async function* noted(entries: AsyncIterable<Entry>): AsyncGenerator<Marked, void> {
    for await (const entry of entries) {
      if (!options.fetch?.some((pattern) => matches(pattern, entry.path))) {
        throw new Error(`refused the fetched ${JSON.stringify(entry.path)}, which was not asked for`);
      }
      missing = missing.filter((pattern) => !matches(pattern, entry.path));
      yield { ...entry, [manifestKey]: manifest };
    }
  }

  let job: Attempts | undefined;
  let exit: Exit;
  let conflict: FetchConflict | undefined;
  const forget = onAbort(options.signal, (reason) => stop.abort(reason));
  try {
    job = await open(stop.signal);
    const archive = split(job[Symbol.asyncIterator]());
    try {
      if (options.fetch?.length) await (options.into ?? collector(files))(noted(unpack(archive)));
    } catch (error) {
      if (!(error instanceof FetchConflict)) throw error;
      conflict = error; // The output is whole, so its streams are closed and not aborted.
    }
    while (!(await archive.next()).done);
    exit = await job.result();
    for (const writer of writers) await writer.close();
  } catch (caught) {
    const error = caught instanceof OutputError ? (caught.cause ?? caught) : caught;
    await job?.close(new OutputError(error).message); // Unless the job itself has failed.
    await Promise.allSettled(writers.map((writer) => writer.abort(error)));
    if (conflict) globalThis.process?.emitWarning(conflict);
    throw error;
  } finally {
    forget();
  }
  const output = concat(collected.stdout.splice(0));
  const completed = {
    ...exit,
    stdout: output,
    stderr: concat(collected.stderr),
    files,
    get text() {
      return decode(output);
    },
  };
  const failure = options.check === false ? undefined : failureOf(exit, quoted, missing, job.link);
  if (conflict) throw Object.assign(conflict, { completed }, failure && { cause: failure });
  if (failure) throw failure;
  return completed;
}

/** Returns the error that the option check asks for, if there is one. */
function failureOf(exit: Exit, stderr: Uint8Array, missing: readonly string[], link: string): Error | undefined {
  if (exit.status !== 0) return new ExitError(exit, decode(stderr), link);
  if (missing.length === 0) return undefined;
  return new NotFound({ code: "fetch", detail: `the job has left nothing to fetch for ${missing.join(", ")}` });
}

/** Returns a function for the option into that puts the files into a map. */
function collector(files: Map<string, Blob>): (entries: AsyncIterable<Entry>) => Promise<void> {
  return async (entries) => {
    for await (const { kind, path, data } of entries) {
      const parts: BlobPart[] = [];
      for await (const part of data) parts.push(part as BlobPart);
      if (kind === "file") files.set(path, new Blob(parts));
    }
  };
}
