/** An error as the gateway sends it (RFC 9457). */
export interface Problem {
  status?: number;
  code?: string;
  detail?: string;
  errors?: { location?: string; message?: string }[];
  hint?: string;
  link?: string;
  begun?: boolean;
  retry_after?: number;
  canceller?: string;
  reason?: string;
  source?: string;
  error_type?: string;
  rejected?: boolean;
  interrupted?: boolean;
  stack?: string;
}

/** The base of all errors that come from a cluster or from the connection to it. */
export class TandemError extends Error {
  override name = "TandemError";
  /** What went wrong. docs/errors.md lists the codes. */
  readonly code: string;
  /** The HTTP status, or 0 if no answer came. */
  readonly status: number;
  /** What to do now. */
  readonly hint: string;
  /** The page of the failed or canceled work in the dashboard, if the gateway knows its address. */
  readonly link: string;
  /** False only if it is certain that the work has not begun. */
  readonly begun: boolean;
  /** After a start: whether the run may exist all the same, or may still appear. */
  declare mayExist?: boolean;
  /** If this is set, the start of a run can be repeated with it as the option `runId`, or as `id` if it was that. */
  declare runId?: string;

  constructor(problem: Problem, options?: ErrorOptions) {
    const causes = problem.errors?.map((e) => `; ${e.location}: ${e.message}`).join("") ?? "";
    super((problem.detail ?? "") + causes, options);
    this.code = problem.code ?? "";
    this.status = problem.status ?? 0;
    this.hint = problem.hint ?? "";
    this.link = problem.link ?? "";
    this.begun = problem.begun ?? true;
    // A job that lets such an error escape has not failed by itself, and is repeated. The worker helper reads the mark.
    if (problem.interrupted) Object.defineProperty(this, Symbol.for("tandem.interrupted"), { value: true });
  }
}

/** Somebody has canceled the work. */
export class Canceled extends TandemError {
  override name = "Canceled";
  /** Who asked first, like `alice@node-1`. */
  readonly canceller: string;
  readonly reason: string;

  constructor(problem: Problem) {
    super(problem);
    this.canceller = problem.canceller ?? "";
    this.reason = problem.reason ?? "";
  }
}

/** The time was up. */
export class Timeout extends TandemError {
  override name = "Timeout";
}

/** The work has failed. */
export class RemoteError extends TandemError {
  override name = "RemoteError";
  /** The type of the error at its source, like `ValueError`. */
  readonly type: string;
  /** The actor that has failed, as `name@node`. */
  readonly source: string;
  readonly traceback: string;

  constructor(problem: Problem) {
    super(problem);
    this.type = problem.error_type ?? "";
    this.source = problem.source ?? "";
    this.traceback = problem.stack ?? "";
  }
}

/** A Go actor has rejected its argument. Like its other errors, that is a RemoteError. */
class Rejected extends RemoteError {}

/** The gateway or the worker has rejected the input. If a Go actor has, the error may also be a `RemoteError`. */
export class BadRequest extends TandemError {
  override name = "BadRequest";

  static {
    Object.defineProperty(this, Symbol.hasInstance, {
      value(this: typeof BadRequest, error: unknown): boolean {
        return Function.prototype[Symbol.hasInstance].call(this, error) || (this === BadRequest && error instanceof Rejected);
      },
    });
  }
}

/** There is no such actor, endpoint, run or file, or a run's result is no longer kept. */
export class NotFound extends TandemError {
  override name = "NotFound";
}

/** The token is missing, or does not allow this. */
export class Denied extends TandemError {
  override name = "Denied";
}

/** The work has not begun, and may succeed later. The client has already tried for its `retry` time, unless the queue is full. */
export class Unavailable extends TandemError {
  override name = "Unavailable";
  /** After how many milliseconds the gateway suggests another try. */
  readonly retryAfter: number;
  /** With the code `no-storage`: the pool that had no room for the files, as `name@node`. */
  readonly source: string;
  /** With that code: `storage_in_use` if the files of other jobs took the room. A full queue has `queue_full`. */
  readonly type: string;

  constructor(problem: Problem, options?: ErrorOptions) {
    super({ ...problem, begun: false }, options);
    this.retryAfter = (problem.retry_after ?? 0) * 1000;
    this.source = problem.source ?? "";
    this.type = problem.error_type ?? "";
  }
}

/** A connection was lost, to the gateway or behind it. The work may have run in part or in full. */
export class ConnectionLost extends TandemError {
  override name = "ConnectionLost";

  constructor(problem: Problem, options?: ErrorOptions) {
    super({ interrupted: true, ...problem }, options);
  }
}

/** How a program has ended. */
export interface Exit {
  /** As in shells: the exit status, or 128 plus the number of the signal. */
  status: number;
  /** The name of that signal. */
  signal?: string;
  /** How many processes were killed because they went on after the program. */
  leftovers?: number;
}

/** A program that has ended, with all that no option has taken. */
export interface Completed extends Exit {
  stdout: Uint8Array<ArrayBuffer>;
  stderr: Uint8Array<ArrayBuffer>;
  /** Standard output as text. */
  readonly text: string;
  /** The fetched files, by their paths. */
  files: Map<string, Blob>;
}

/** A program has ended with a status other than 0. */
export class ExitError extends TandemError {
  override name = "ExitError";
  /** The program's exit status. */
  declare readonly status: number;
  readonly signal: string | undefined;
  /** The end of the program's standard error. */
  readonly stderr: string;

  constructor(exit: Exit, stderr: string, link = "") {
    const how = exit.signal ? `was ended by a signal (${exit.signal})` : `exited with status ${exit.status}`;
    super({ code: "exit", status: exit.status, link, detail: `the program ${how}${stderr && ": "}${stderr.trimEnd()}` });
    this.signal = exit.signal;
    this.stderr = stderr;
  }
}

/**
 * Results are beside local files that they may not replace, or are links to nothing. The rest is in place. An ExitError
 * or NotFound of the same call is its `cause`.
 */
export class FetchConflict extends TandemError {
  override name = "FetchConflict";
  /** The program's status and output. `exec` sets it. */
  completed: Completed | undefined;

  /**
   * @param conflicts For each local file that has stayed, the path of the result.
   * @param dangling A sentence for each new link that was asked for, and leads to nothing.
   */
  constructor(readonly conflicts: ReadonlyMap<string, string>, dangling: readonly string[] = []) {
    const kept = [...conflicts].map(([local, result]) => `kept the local ${local}, and wrote the result to ${result}`);
    const hint = conflicts.size > 0
      ? "compare the two, and rename or remove the result"
      : "let the program write what the link leads to, and fetch that, too";
    const why = "the local file has changed during the call, or the result is a link to a file that was not fetched, " +
      "or one of them is a directory";
    const detail = `${[...dangling, ...kept].join("; ")} (${conflicts.size > 0 ? `${why}; ` : ""}${hint})`;
    super({ code: "fetch-conflict", detail, hint });
  }
}

/** A part of a run's output is no longer kept. */
export class OutputLost extends TandemError {
  override name = "OutputLost";

  /** @param after Attach with this number to read what follows the gap. */
  constructor(readonly after: number) {
    const hint = `attach with after: ${after} to read the rest`;
    super({ code: "gap", detail: `the output of the run up to frame ${after} is no longer kept`, hint });
  }
}

/** Only the answer to a POST says whether work has begun. These codes mean that nothing was done. */
const refusals = new Set(["busy", "starting", "draining", "not-ready"]);

/** Returns the error of the class that fits a problem. */
export function errorOf(problem: Problem): TandemError {
  const { code = "", status = 0 } = problem;
  const isRefusal = problem.begun === false || (problem.begun === undefined && refusals.has(code));
  if (code === "canceled") return new Canceled(problem);
  if (code === "deadline") return new Timeout(problem);
  if (code === "failed") return problem.rejected ? new Rejected(problem) : new RemoteError(problem);
  if (code === "no-storage" && isRefusal) { // Its hint is about headers.
    return new Unavailable({ ...problem, hint: "send less, or add a node with more room" });
  }
  if (code === "body" && isRefusal) return new Unavailable(problem); // The upload has stalled or broken off.
  if (code === "key-running" || (isRefusal && [429, 502, 503].includes(status))) return new Unavailable(problem);
  if (code === "key-in-doubt" || [502, 503, 504].includes(status)) {
    return new ConnectionLost({ interrupted: code === "", ...problem }); // A problem without a code is not the gateway's own.
  }
  if (status === 401 || status === 403) return new Denied(problem);
  if (status === 404 || status === 410) return new NotFound(problem);
  return status >= 400 && status < 500 && status !== 429 ? new BadRequest(problem) : new TandemError(problem);
}

/** Adds a clause to the message of error. */
export function extend(error: Error, clause: string): void {
  const before = error.message;
  error.message += `; ${clause}`;
  error.stack &&= error.stack.replace(before, () => error.message); // Logs show the stack, which has a copy.
}
