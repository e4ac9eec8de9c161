/// <reference lib="esnext.disposable" preserve="true" />

import { Canceled, errorOf, ExitError, NotFound, OutputLost, Timeout } from "./errors.js";
import type { Frame } from "./frames.js";
import type { Gateway } from "./gateway.js";
import { Input, InputClosed } from "./input.js";
import { leavable } from "./iterators.js";
import { fromBase64 } from "./json.js";
import { ignoreUncaughtCancels } from "./middleware.js";
import { checkOptions } from "./options.js";
import { pageLeft } from "./page.js";
import { isBrowser } from "./platform.js";
import { type Source, toBytes } from "./streams.js";
import { after, Changes, onAbort } from "./waiting.js";

/** What a program or a function has written. */
export interface Output {
  stream: "stdout" | "stderr";
  data: Uint8Array;
}

export interface CancelOptions {
  /** Everyone who is told of the cancel sees this text. */
  reason?: string;
  /** Kills the processes of the work at once, without time to clean up. */
  kill?: boolean;
  /** Also cancels all runs that the work has started, and theirs, even if the work itself has ended. */
  tree?: boolean;
  /** Does that for each step of the run's chain: what waits for it by `after`, also with `afterAny`, and what these still wait for. */
  chain?: boolean;
}

/** How a job gets its frames, and what ends it. */
export interface JobSpec {
  /** Yields the frames. After `stopped` it begins no request, and `hangUp` closes its connection. */
  frames(stopped: AbortSignal, hangUp: AbortSignal): AsyncIterable<Frame>;
  /** Cancels the work with that id, and resolves when it has ended. */
  cancel(id: string, options: CancelOptions, signal?: AbortSignal): Promise<{ canceller?: string }>;
  /** A run goes on if its reader leaves. Other work is canceled. */
  isRun?: boolean;
  isProgram?: boolean;
  input?: Source;
  /** Whether the input stays open after that source. */
  keepsInput?: boolean;
  signal?: AbortSignal;
  /** The signal of the job in which the client runs. */
  parent?: AbortSignal;
  /** The signal of the web request; see `middleware`. It cancels the work with its reason, which is a text. */
  visit?: AbortSignal;
  /** When the time is up, by performance.now. Until the work has an id, frames must enforce that. */
  deadline?: number;
  after?: number;
  onLog?: (output: Output) => void;
}

/** How many bytes of unread values a job holds before it stops reading its connection. */
// Limit (typescript): Unread output of a job: {bytes}. The work waits.
const maxUnread = 1 << 20;

/** How long leaving a job waits for the end of its work. */
const leaveTimeout = 5000;

/**
 * How long a cancel may take before the job closes its connection. That ends the work, too, but tells no reason. In a
 * browser, the cancel may be waiting for this very connection, if other tabs have taken the spare one.
 */
const hangUpTimeout = isBrowser ? 1000 : leaveTimeout;

/** The gateway enforces a timeout. The client does so this much later, in case the gateway cannot. */
const timeoutSlack = 2000;

const leftLoop = "the client has left its loop over the stream";

type Outcome = { result: unknown } | { error: unknown };

/**
 * Work that streams. A loop over it yields its values, and leaving that loop early ends the work.
 *
 * Canceling a stream that reads the job also ends the work, even while the job is silent. A job that is neither read to
 * its end nor closed goes on, and keeps Node.js from exiting.
 */
export class Job<Value = unknown, Result = unknown> implements AsyncIterable<Value>, AsyncDisposable {
  /** The id that `tandem cancel` and `tandem explain` take. */
  id = "";
  /** The value with which the endpoint has started. */
  first: unknown;
  /** In a run, the number of the latest value. Attach after it to go on from there. */
  seq: number;

  /** Once a program has failed, its page in the dashboard, if the gateway knows that address. */
  link = "";

  readonly #spec: JobSpec;
  readonly #input: Input;
  readonly #changes = new Changes();
  readonly #stopped = new AbortController(); // Its reason is the error for the reader.
  readonly #hangUp = new AbortController();
  readonly #unread: Frame[] = [];
  #unreadBytes = 0;
  #isStarted = false;
  #isLooping = false;
  #leaving: Promise<void> | undefined;
  #outcome: Outcome | undefined;

  /** Resolves when the work has started, or is already over. */
  static async open<Value, Result>(gateway: Gateway, spec: JobSpec): Promise<Job<Value, Result>> {
    const job = new Job<Value, Result>(gateway, spec);
    await job.#changes.until(() => job.#isStarted || job.#outcome);
    if (!job.#isStarted || job.#stopped.signal.aborted) await job.result();
    return job;
  }

  private constructor(gateway: Gateway, spec: JobSpec) {
    this.#spec = spec;
    this.seq = spec.after ?? 0;
    const why = (error: unknown): string => `the client's input has failed: ${textOf(error)}`;
    const fail = (error: unknown): void => void this.#leave(error, why(error));
    this.#input = new Input(gateway, {
      isProgram: spec.isProgram ?? false,
      signal: this.#hangUp.signal,
      fail,
      // The job reads on, because the end of work that has succeeded may still be on its way.
      miss: (error) => void spec.cancel(this.id, { reason: why(error) }, this.#hangUp.signal).catch(() => {}),
      path: async () => {
        await this.#changes.until(() => this.#isStarted || this.#outcome);
        return [spec.isRun ? "runs" : "contexts", this.id, "messages"];
      },
    });
    if (spec.input !== undefined) {
      this.#input.feed(spec.input, !spec.keepsInput).catch((error) => error instanceof InputClosed || fail(error));
    }
    void this.#read();
  }

  /** False if the endpoint is a function, which has only a result. */
  get isStream(): boolean {
    return this.#isStarted;
  }

  [Symbol.asyncIterator](): AsyncGenerator<Value, void> {
    const loop = { isRefused: false };
    return leavable(this.#values(loop), () => loop.isRefused || this.close(leftLoop));
  }

  async *#values(loop: { isRefused: boolean }): AsyncGenerator<Value, void> {
    loop.isRefused = this.#isLooping;
    if (loop.isRefused) throw new TypeError("another loop is reading this job");
    this.#isLooping = true;
    try {
      for (;;) {
        await this.#changes.until(() => this.#unread.length > 0 || this.#outcome);
        this.#spec.signal?.throwIfAborted(); // The work may have ended before the abort, and left values.
        const frame = this.#unread.shift();
        if (!frame) break;
        this.#unreadBytes -= frame.length ?? 0;
        this.#changes.notify();
        if (frame.type === "gap") throw new OutputLost(frame.seq ?? 0);
        this.seq = frame.seq ?? this.seq;
        yield valueOf(frame) as Value;
      }
      await this.result();
    } finally {
      this.#isLooping = false;
      await this.close(leftLoop);
    }
  }

  /** Waits for the end of the work, and returns its result. Values that no loop reads may be dropped. */
  async result(): Promise<Result> {
    while (!this.#outcome) {
      await this.#changes.until(() => this.#outcome || (this.#unreadBytes > maxUnread && !this.#isLooping));
      if (!this.#outcome) this.#dropUnread();
    }
    await this.#leaving;
    if ("error" in this.#outcome) throw this.#outcome.error;
    return this.#outcome.result as Result;
  }

  /**
   * Sends one message, or a part of a program's standard input. It waits if the work reads slowly, so read the job's
   * values meanwhile.
   */
  async send(value: unknown): Promise<void> {
    const wasRunning = !this.#outcome;
    try {
      await this.#input.send(value);
    } catch (error) {
      // Work may end on a message before the gateway has confirmed it.
      if (error instanceof InputClosed && (this.#outcome || this.#stopped.signal.aborted)) await this.result();
      if (!(error instanceof InputClosed && wasRunning && this.#outcome)) throw error;
    }
  }

  /** Tells the work that no more input follows. */
  async endInput(): Promise<void> {
    await this.#input.feed([], true).catch((error: unknown) => {
      if (!(error instanceof InputClosed)) throw error;
    });
  }

  /** Cancels the work, and waits for its end. A loop over the job, and result, then throw Canceled. */
  async cancel(options: CancelOptions = {}): Promise<void> {
    checkOptions("cancel", options, ["reason", "kill", "tree", "chain"]);
    if (this.#outcome && !this.#spec.isRun && !(options.tree || options.chain)) return;
    await this.#cancel(options);
  }

  /** Leaves the job. That cancels its work with this reason, unless the work is a run or has ended. */
  close(reason = "the client has closed the job"): Promise<void> {
    return this.#leave(canceled(reason), reason);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close("the client has left the scope of the job");
  }

  /** Reads the frames until the end of the work, or of the connection. */
  async #read(): Promise<void> {
    const { signal, parent, deadline = Infinity, isRun } = this.#spec;
    const timeout = Math.round(deadline - performance.now());
    const leave = (error: unknown): void => void this.#leave(error, textOf(error));
    const expire = (): void => leave(new Timeout({ code: "deadline", detail: `not done in ${timeout} ms` }));
    const undo = [
      onAbort(signal, leave),
      onAbort(parent, leave),
      onAbort(this.#spec.visit, (reason) => void this.close(String(reason)).finally(ignoreUncaughtCancels)),
      onAbort(isRun ? undefined : pageLeft(), () => this.#leavePage()),
      after(timeout + timeoutSlack, expire),
    ];
    const stopped = this.#stopped.signal;
    let outcome: Outcome = { result: undefined };
    try {
      for await (const frame of this.#spec.frames(stopped, this.#hangUp.signal)) {
        this.id = frame.context ?? this.id;
        if (frame.isLate) undo.push(after(deadline - performance.now(), expire)); // The gateway's timer ends too late.
        if (frame.type === "end") {
          this.link = frame.link ?? "";
          outcome = outcomeOf(frame);
        } else if (frame.type === "started") {
          if (!this.#isStarted) this.first = frame.value;
          this.#isStarted = true;
        } else if (this.#spec.onLog && (frame.type === "stdout" || frame.type === "stderr")) {
          this.#log(frame);
        } else if (carriesValue.has(frame.type) && !stopped.aborted) {
          this.#unread.push(frame);
          this.#unreadBytes += frame.length ?? 0;
        }
        this.#changes.notify();
        if (this.#unreadBytes > maxUnread) await this.#changes.until(() => this.#unreadBytes <= maxUnread);
      }
    } catch (error) {
      outcome = { error };
    }
    for (const each of undo) each();
    // If the gateway has confirmed a cancel of ours, its error is better, because it names the canceller.
    const isConfirmed = stopped.reason instanceof Canceled && "error" in outcome && outcome.error instanceof Canceled;
    this.#outcome = stopped.aborted && !isConfirmed ? { error: stopped.reason } : outcome;
    this.#input.close();
    this.#hangUp.abort();
    this.#changes.notify();
  }

  /** Passes what the function has printed to onLog, and leaves the job if that throws. */
  #log(frame: Frame): void {
    try {
      this.#spec.onLog?.(valueOf(frame) as Output);
    } catch (error) {
      void this.#leave(error, `the client's onLog has failed: ${textOf(error)}`);
    }
  }

  #dropUnread(): void {
    this.#unread.length = this.#unreadBytes = 0;
    this.#changes.notify();
  }

  /** Makes error the outcome for the reader, unless the job was stopped before. */
  #stop(error: unknown): void {
    if (this.#outcome) return;
    this.#stopped.abort(error);
    this.#input.close();
    this.#dropUnread();
  }

  /** Stops the job with error, and tells its work the reason. It never fails, because hanging up always works. */
  async #leave(error: unknown, reason: string): Promise<void> {
    if (!this.#outcome && !this.#stopped.signal.aborted) {
      this.#stop(error);
      if (this.#spec.isRun || this.#spec.parent?.aborted) {
        this.#hangUp.abort(error); // The gateway asks the node of a parent for the cause.
      } else {
        const limit = new AbortController();
        const stopTimer = after(leaveTimeout, () => limit.abort());
        this.#leaving = this.#cancel({ reason }, limit.signal).catch(() => {}).finally(stopTimer);
      }
    }
    await this.#leaving;
    await this.#changes.until(() => this.#outcome);
  }

  /**
   * Ends the work without waiting, because the page is about to be frozen. It also sends a cancel, because Chromium may
   * keep reading a closed connection for five seconds.
   */
  #leavePage(): void {
    const reason = "the visitor has left the page";
    if (this.id) this.#spec.cancel(this.id, { reason }).catch(() => {});
    this.#stop(canceled(reason));
    this.#hangUp.abort(this.#stopped.signal.reason);
  }

  /** Sends a cancel, as soon as the id is known, and closes the connection afterwards. */
  async #cancel(options: CancelOptions, signal?: AbortSignal): Promise<void> {
    this.#stop(canceled(options.reason ?? "requested"));
    const hangUp = (): void => this.#hangUp.abort(this.#stopped.signal.reason);
    const stopTimer = after(hangUpTimeout, hangUp);
    try {
      await this.#changes.until(() => this.id || this.#outcome);
      if (this.#outcome && !this.#spec.isRun && !(options.tree || options.chain)) return;
      const { canceller } = await this.#spec.cancel(this.id, options, signal);
      const error: unknown = this.#stopped.signal.reason;
      if (error instanceof Canceled && canceller) Object.assign(error, { canceller });
      await this.#changes.until(() => this.#outcome);
    } catch (error) {
      if (!(error instanceof NotFound)) throw error; // The work has ended meanwhile.
    } finally {
      stopTimer();
      hangUp();
    }
  }
}

const carriesValue = new Set(["value", "stdout", "stderr", "files", "gap"]);

function valueOf({ type, value, bytes }: Frame): unknown {
  return type === "value" ? value : { stream: type, data: bytes ? fromBase64(bytes) : toBytes(value ?? "") };
}

function outcomeOf({ problem, exit, result }: Frame): Outcome {
  if (!problem) return { result: exit ?? result ?? null };
  return { error: exit?.status && problem.code === "failed" ? new ExitError(exit, "", problem.link) : errorOf(problem) };
}

/** Returns the error for a cancel by this client. */
export function canceled(reason: string): Canceled {
  return new Canceled({ code: "canceled", detail: `canceled by this client: ${reason}`, reason });
}

/** Returns the text of an error, or of what was passed to abort. */
export function textOf(reason: unknown): string {
  if (reason instanceof DOMException && reason.name === "AbortError") return "the client has aborted the request";
  if (reason instanceof DOMException && reason.name === "TimeoutError") return "the client's signal has timed out";
  return reason instanceof Error ? reason.message : String(reason);
}
