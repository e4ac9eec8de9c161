import { Canceled } from "./errors.js";
import { type Items, itemsToClose, leavable } from "./iterators.js";
import { textOf } from "./job.js";
import { Changes, onAbort } from "./waiting.js";

export interface MapOptions {
  /** How many jobs run at once. By default 8. */
  concurrency?: number;
  /** With false, each result comes as soon as it is ready, and not in the order of the inputs. */
  ordered?: boolean;
  /** With true, the error of a job is yielded in place of its result, and the other jobs go on. */
  returnErrors?: boolean;
  /** Cancels all jobs when it aborts. */
  signal?: AbortSignal;
}

/** So many results for each running job may wait, for the loop or behind a slow job. */
// Limit (typescript): Results of `map` that wait for the loop or for a slow job: {} times `concurrency`. No further job
// starts.
const backlog = 16;

/** Runs work for each input, and yields the results. It ends only when all of its jobs have. */
export function map<Input, Result>(
  work: (input: Input, signal: AbortSignal) => Promise<Result>,
  inputs: Iterable<Input> | AsyncIterable<Input>,
  options: MapOptions,
): AsyncGenerator<Result | Error, void> {
  const [items, left] = [itemsToClose(inputs), new AbortController()];
  return leavable(resultsOf(work, items, options, left.signal), () => {
    left.abort();
    items.close();
  });
}

/** left aborts when the reader leaves. */
async function* resultsOf<Input, Result>(
  work: (input: Input, signal: AbortSignal) => Promise<Result>,
  inputs: Items<Input>,
  { concurrency = 8, ordered = true, returnErrors = false, signal }: MapOptions,
  left: AbortSignal,
): AsyncGenerator<Result | Error, void> {
  if (!Number.isInteger(concurrency) || concurrency < 1) {
    throw new RangeError(`concurrency is ${concurrency}, but must be an integer of at least 1`);
  }
  const changes = new Changes();
  const running = new Set<AbortController>();
  const results = new Map<number, Result | Error>(); // By their position in the output.
  let [started, finished, yielded] = [0, 0, 0];
  let hasAllInputs = false;
  let failure: { error: unknown } | undefined;

  function stop(error: unknown, reason: unknown): void {
    failure ??= { error };
    for (const control of running) control.abort(reason);
    inputs.close();
    changes.notify();
  }

  async function run(input: Input, index: number): Promise<void> {
    const control = new AbortController();
    running.add(control);
    let result: Result | Error;
    try {
      result = await work(input, control.signal);
    } catch (error) {
      if (!returnErrors) stop(error, new Error(`another job of the client's map has failed: ${textOf(error)}`));
      result = error instanceof Error ? error : new Error(textOf(error), { cause: error });
    }
    if (!failure) results.set(ordered ? index : finished++, result);
    running.delete(control);
    changes.notify();
  }

  async function feed(): Promise<void> {
    if (failure) return;
    for await (const input of inputs) {
      if (failure) return;
      void run(input, started++);
      await changes.until(() => failure || (running.size < concurrency && started - yielded < backlog * concurrency));
      if (failure) return;
    }
    hasAllInputs = true;
    changes.notify();
  }

  function leave(): void {
    const reason = "the client has left its loop over the map";
    stop(new Canceled({ code: "canceled", detail: reason, reason }), new Error(reason));
  }

  onAbort(left, leave);
  const forget = onAbort(signal, (reason) => stop(reason, reason));
  // Nothing waits for feed, because the next input may never come.
  feed().catch((error: unknown) => stop(error, new Error(`the inputs of the client's map failed: ${textOf(error)}`)));
  try {
    for (;;) {
      await changes.until(() => results.has(yielded) || failure || (hasAllInputs && yielded === started));
      signal?.throwIfAborted();
      if (!results.has(yielded)) break;
      const result = results.get(yielded) as Result | Error;
      results.delete(yielded++);
      changes.notify();
      yield result;
    }
    if (failure) throw failure.error;
  } finally {
    forget();
    leave();
    await changes.until(() => running.size === 0);
  }
}
