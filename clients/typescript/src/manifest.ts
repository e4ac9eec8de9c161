// What a call remembers of the files that it sends, so that toDisk can tell them from results.

import type { Content } from "./decide.js";
import { newHash } from "./platform.js";
import type { Entry } from "./tar.js";

// An entry carries both as members, so they survive a function of the user that filters or copies entries.

/** The key of the absolute paths from which fromDisk has read an entry: as it was named, and without links. */
export const sourcesKey = Symbol("sources");

/** The key of the manifest in a fetched entry. */
export const manifestKey = Symbol("manifest");

export type Marked = Entry & { [sourcesKey]?: string[]; [manifestKey]?: Manifest };

/** What was sent under a name. */
export interface Sent extends Pick<Entry, "kind" | "mode" | "modified" | "size"> {
  content: Content;
}

/** Returns the elements of a path with slashes. */
export const namesOf = (path: string): string[] => path.split("/").filter((name) => name !== "" && name !== ".");

/** For each function that toDisk has returned, what it does when a call begins. */
export const watchers = new WeakMap<object, (manifest: Manifest) => void>();

export class Manifest {
  /** Date.now rounds down, and a file that was written just before the call must not count as newer. */
  readonly began = Date.now() + 1;
  /** For all that was sent, where it came from. */
  readonly sources = new Map<string, string[]>();
  /** The part that can come back. What is not from disk is left out, so it is always a result. */
  readonly sent = new Map<string, Sent>();

  /** The arguments are the options fetch and into of a call that begins now. */
  constructor(readonly patterns: readonly string[] = [], into?: object) {
    if (into) watchers.get(into)?.(this);
  }

  /** Passes on entries that are being sent, and hashes those that can come back. */
  async *record(entries: AsyncIterable<Marked>, isWanted: (name: string) => boolean): AsyncGenerator<Entry, void> {
    for await (const entry of entries) {
      const { path, kind, mode, modified, size, target, data, [sourcesKey]: sources = [] } = entry;
      const name = namesOf(path).join("/");
      const hash = sources.length > 0 && isWanted(name) ? newHash() : undefined;
      this.sources.set(name, sources);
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
