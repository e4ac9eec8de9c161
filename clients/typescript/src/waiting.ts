// Ways to wait, each of which an AbortSignal can end.

/** Lets loops wait for a change of the state that they check. */
export class Changes {
  #waiters: (() => void)[] = [];

  async until(condition: () => unknown): Promise<void> {
    while (!condition()) await new Promise<void>((resolve) => this.#waiters.push(resolve));
  }

  notify(): void {
    for (const resolve of this.#waiters.splice(0)) resolve();
  }
}

// Each signal gets one listener, because Node.js warns of a leak if it has more than ten.
const listeners = new WeakMap<AbortSignal, Set<(reason: unknown) => void>>();

/** Calls listener when signal aborts, or at once if it has. It returns the function that removes the listener. */
export function onAbort(signal: AbortSignal | undefined, listener: (reason: unknown) => void): () => void {
  if (signal?.aborted) listener(signal.reason);
  if (!signal || signal.aborted) return () => {};
  const all = listeners.get(signal) ?? new Set();
  if (!listeners.has(signal)) {
    listeners.set(signal, all);
    signal.addEventListener("abort", () => all.forEach((each) => each(signal.reason)), { once: true });
  }
  all.add(listener);
  return () => void all.delete(listener);
}

/** Calls action after ms, and returns the function that prevents it. setTimeout would not wait at all for 25 days. */
export function after(ms: number, action: () => void): () => void {
  const timer = ms < 2 ** 31 ? setTimeout(action, ms) : undefined;
  return () => clearTimeout(timer);
}

export async function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  const undo: (() => void)[] = [];
  await new Promise<void>((resolve) => undo.push(after(ms, resolve), onAbort(signal, () => resolve())));
  for (const each of undo) each();
  signal?.throwIfAborted();
}

/** Hands out a limited number of slots, in the order of the requests. */
export class Slots {
  #used = 0;
  #queue: object[] = [];
  #changes = new Changes();

  constructor(readonly limit: number) {}

  /** Waits for count slots, or for all if there are fewer. It returns the function that frees them. */
  async take(count: number, signal?: AbortSignal): Promise<() => void> {
    const turn = {};
    const fits = (): boolean => this.#queue[0] === turn && (this.#used === 0 || this.#used + count <= this.limit);
    this.#queue.push(turn);
    const forget = onAbort(signal, () => this.#changes.notify());
    await this.#changes.until(() => signal?.aborted || fits());
    forget();
    this.#queue.splice(this.#queue.indexOf(turn), 1);
    this.#changes.notify();
    signal?.throwIfAborted();
    this.#used += count;
    return () => {
      this.#used -= count;
      this.#changes.notify();
    };
  }
}
