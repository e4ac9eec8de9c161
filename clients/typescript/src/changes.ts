// Tells when a local file has last changed. Its change time says so, with two exceptions: that stays when a directory
// above the file is moved, and it advances when another name of the file is replaced. It needs Node.js.

import { type Stats, statSync } from "node:fs";
import { join } from "node:path";

import { stemOf } from "./patterns.js";

/** What one call knows of the changes below a directory. */
export class Changes {
  readonly #watched = new Map<string, Stats | undefined>(); // What had these paths when the call began.
  readonly #moved = new Map<string, number>(); // For each directory that was met, when it may have got its path, or 0.
  readonly #unlinked = new Map<string, number>(); // The change times of files before they lost a name.

  /** With patterns, it looks at root and at the directories that they name. Give them only before the job runs. */
  constructor(readonly root: string, patterns: readonly string[] = []) {
    for (const { stem } of patterns.map(stemOf)) {
      for (const name of [".", ...above(stem + "/")]) this.#watch(join(root, name, "."));
    }
  }

  #watch(path: string): void {
    try {
      this.#watched.set(path, statSync(path));
    } catch {
      this.#watched.set(path, undefined);
    }
  }

  /** Notes whether a directory may have been moved. Call it before anything is written there. */
  meet(directory: string, stats: Stats): void {
    if (this.#moved.has(directory)) return;
    if (this.#watched.has(directory)) {
      const isReplaced = this.#watched.get(directory)?.ino !== stats.ino; // An automounter changes the device.
      // Its own times stay if a link or a directory above it has changed.
      this.#moved.set(directory, isReplaced ? Infinity : 0);
    } else { // Unlike a new entry, a move leaves the modification time.
      this.#moved.set(directory, stats.ctimeMs > stats.mtimeMs ? stats.ctimeMs : 0);
    }
  }

  /** Notes a file that is about to lose a name. */
  noteUnlink(stats: Stats): void {
    if (stats.nlink > 1 && !this.#unlinked.has(versionOf(stats))) this.#unlinked.set(versionOf(stats), stats.ctimeMs);
  }

  /** Returns when the file with that name has last changed, or got its path. */
  latest(name: string, stats: Stats): number {
    const moves = [".", ...above(name)].map((each) => this.#moved.get(join(this.root, each)) ?? 0);
    return Math.max(this.#unlinked.get(versionOf(stats)) ?? stats.ctimeMs, ...moves);
  }
}

const versionOf = ({ dev, ino, size, mtimeMs }: Stats): string => [dev, ino, size, mtimeMs].join();

export const isSame = (a: Stats, b: Stats): boolean => a.dev === b.dev && a.ino === b.ino;

/** Returns the names of the directories above a name. */
export const above = (name: string): string[] => [...name.matchAll(/\//g)].map(({ index }) => name.slice(0, index));
