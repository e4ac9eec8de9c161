// What a call remembers of the files that it sends, so that toDisk can tell them from results.

import type { Content } from "./decide.js";
import { newHash } from "./platform.js";
import type { Entry } from "./tar.js";

// An entry carries both as members, so they survive a function of the user that filters or copies entries.

/** The key of the absolute paths from which fromDisk has read an entry: as it was named, and without links. */
export const placesKey = Symbol("places");

/** The key of the ledger in a fetched entry. */
export const ledgerKey = Symbol("ledger");

export type Marked = Entry & { [placesKey]?: string[]; [ledgerKey]?: Ledger };

/** What was sent under a name. */
export interface Sent extends Pick<Entry, "kind" | "mode" | "modified" | "size"> {
  content: Content;
}

/** Returns the elements of a path with slashes. */
export const namesOf = (path: string): string[] => path.split("/").filter((name) => name !== "" && name !== ".");

export class Ledger {
  /** Date.now rounds down, and a file that was written just before the call must not count as newer. */
  readonly began = Date.now() + 1;
  /** For all that was sent, where it came from. */
  readonly places = new Map<string, string[]>();
  /** The part that can come back. What is not from disk is left out, so it is always a result. */
  readonly sent = new Map<string, Sent>();

  /** @param patterns What the call fetches. */
  constructor(readonly patterns: readonly string[] = []) {}

  /** Passes on entries that are being sent, and hashes those that can come back. */
  async *record(entries: AsyncIterable<Marked>, isWanted: (name: string) => boolean): AsyncGenerator<Entry, void> {
    for await (const entry of entries) {
      const { path, kind, mode, modified, size, target, data, [placesKey]: places = [] } = entry;
      const name = namesOf(path).join("/");
      const hash = places.length > 0 && isWanted(name) ? newHash() : undefined;
      this.places.set(name, places);
      yield hash ? { path, kind, mode, modified, size, target, data: hashing(data, hash) } : entry;
      if (!hash) continue;
      const content: Content = kind === "directory" ? kind : `${kind} ${target ?? hash.digest("hex")}`;
      this.sent.set(name, { kind, mode: mode & 0o777, modified: Math.max(0, modified), size, content });
    }
  }
}

/** Passes on data, and adds it to a hash. */
export async function* hashing(
  data: Entry["data"],
  hash: { update(chunk: Uint8Array): unknown },
): AsyncGenerator<Uint8Array, void> {
  for await (const chunk of data) {
    hash.update(chunk);
    yield chunk;
  }
}
