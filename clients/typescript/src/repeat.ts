// Runs a program again while nodes have no room for its files. The gateway cannot, as it keeps no files.

import { BadRequest, type Exit, Unavailable } from "./errors.js";
import type { Job, Output } from "./job.js";
import { bytesOf } from "./json.js";
import type { Attempts, ExecOptions, Files } from "./programs.js";

/** For each generator of fromDisk that has not begun, a function that returns an equal one. */
export const renewals = new WeakMap<object, () => Files>();

/** Returns a function that returns the files to send anew, unless they or the input can be read only once. */
export function renewalOf({ send, input = "" }: ExecOptions): (() => Files) | undefined {
  const isData = (item: unknown): boolean => typeof item === "string" || item instanceof Blob || !!bytesOf(item);
  if (!send || !(Array.isArray(input) ? input.every(isData) : isData(input))) return undefined;
  if (Symbol.asyncIterator in send) return renewals.get(send);
  const isWhole = !(Symbol.iterator in send) || ("length" in send && [...(send as Iterable<unknown>)].every(isData));
  return isWhole ? () => send : undefined;
}

/**
 * Returns a job whose loop goes on with another attempt if a node has no room. open starts one that avoids these pools.
 * pause waits before it, or throws if the time is up.
 */
export function repeating(
  job: Job<Output, Exit>,
  open: (avoid: string[]) => Promise<Job<Output, Exit>>,
  pause: (error: unknown) => Promise<void>,
): Attempts {
  let avoided: Unavailable[] = [];

  async function again(error: Unavailable): Promise<Job<Output, Exit>> {
    for (avoided.push(error); ; ) {
      await pause(error);
      try {
        return await open([...new Set(avoided.map(({ source }) => source))]);
      } catch (refusal) {
        if (!(refusal instanceof BadRequest && refusal.code === "avoided")) throw refusal;
      }
      // No other pool is left. Those where other jobs took the room get another try.
      const full = avoided.filter(({ type }) => type !== "storage_in_use");
      if (full.length === avoided.length) throw error;
      avoided = full;
    }
  }

  return {
    result: () => job.result(),
    close: (reason) => job.close(reason),
    get link() {
      return job.link;
    },
    async *[Symbol.asyncIterator]() {
      for (;;) {
        try {
          return yield* job;
        } catch (error) {
          if (!(error instanceof Unavailable && error.code === "no-storage")) throw error;
          job = await again(error);
        }
      }
    },
  };
}
