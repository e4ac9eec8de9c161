// Files on disk, for the options send and into. Only Node.js can import this module.

import { createReadStream } from "node:fs";
import * as fs from "node:fs/promises";
import { basename, isAbsolute, join, relative, resolve, sep } from "node:path";

import { Changes } from "./changes.js";
import { FetchConflict } from "./errors.js";
import { Folder, partPrefix } from "./folder.js";
import { Manifest, manifestKey, type Marked, namesOf, sourcesKey, watchers } from "./manifest.js";
import { renewals } from "./repeat.js";
import type { Entry } from "./tar.js";

/**
 * Yields files and whole directories, for the option `send`. A path below the working directory keeps its name in the
 * job's directory, so "." sends all of it. Any other path arrives under its last name. Links that lead out, and special
 * files such as sockets, are skipped with a warning. The temporary files of a fetch are left out of directories.
 */
export function fromDisk(...paths: string[]): AsyncGenerator<Entry, void> {
  async function* once(): AsyncGenerator<Entry, void> {
    renewals.delete(entries);
    yield* walkAll(paths);
  }
  const entries = once();
  renewals.set(entries, () => walkAll(paths));
  return entries;
}

async function* walkAll(paths: string[]): AsyncGenerator<Entry, void> {
  for (const path of paths) {
    const below = relative(".", path);
    const isBelow = !isAbsolute(below) && below.split(sep)[0] !== "..";
    const real = await fs.realpath(path);
    const stats = await fs.stat(real);
    if (!stats.isFile() && !stats.isDirectory()) throw new Error(`cannot send ${path}: it is no file or directory`);
    yield* walk(real, resolve(path), isBelow ? below.replaceAll(sep, "/") : basename(resolve(path)));
  }
}

/** Yields file, which the caller knows as named, under that path in the job's directory. */
async function* walk(file: string, named: string, path: string): AsyncGenerator<Marked, void> {
  const stats = await fs.lstat(file);
  const sources = [named, file];
  const entry = { path, mode: stats.mode & 0o777, modified: stats.mtimeMs, size: 0, data: [], [sourcesKey]: sources };
  if (stats.isSymbolicLink()) {
    const target = await fs.readlink(file);
    if (staysInside(target, path.split("/").length - 1)) yield { ...entry, kind: "link", target };
    else process.emitWarning(`${file} is not sent: its link leads out of the job's directory`);
  } else if (stats.isFile()) {
    const data = { [Symbol.asyncIterator]: () => createReadStream(file)[Symbol.asyncIterator]() };
    yield { ...entry, kind: "file", size: stats.size, data };
  } else if (stats.isDirectory()) {
    if (path) yield { ...entry, kind: "directory" };
    for (const name of (await fs.readdir(file)).sort()) {
      if (!name.startsWith(partPrefix)) yield* walk(join(file, name), join(named, name), path ? `${path}/${name}` : name);
    }
  } else {
    process.emitWarning(`${file} is not sent: it is no file, directory or symbolic link`);
  }
}

/**
 * Returns a function that writes fetched files below a directory, for the option `into`. A file replaces an older one
 * only when it is whole, and never one that has changed during the call. The result then goes beside that file, and the
 * function throws FetchConflict at its end. The rules are those of `tandem exec --fetch`: toDisk(".") is its default
 * destination, and any other directory is like `--into`. The function writes through no link, and refuses paths and
 * links that lead out.
 */
export function toDisk(directory: string): (entries: AsyncIterable<Entry>) => Promise<void> {
  const watched = new WeakMap<Manifest, Changes>();
  watchers.set(write, (manifest) => watched.set(manifest, new Changes(directory, manifest.patterns)));
  return write;

  async function write(entries: AsyncIterable<Marked>): Promise<void> {
    const empty = new Manifest(); // For entries that do not come from exec.
    let folder: Folder | undefined;
    try {
      for await (const entry of entries) {
        const name = checkedName(entry, directory);
        const manifest = entry[manifestKey] ?? empty;
        folder ??= await Folder.open(manifest, watched.get(manifest) ?? new Changes(directory));
        await folder.add(name, entry);
      }
      await folder?.finish();
    } catch (error) { // The user must still learn where those results are.
      if (folder?.conflicts.size) process.emitWarning(new FetchConflict(folder.conflicts));
      throw error;
    }
    if (folder?.conflicts.size || folder?.dangling.length) throw new FetchConflict(folder.conflicts, folder.dangling);
  }
}

/** Returns the clean path of a fetched entry, unless that leads out of the directory. */
function checkedName(entry: Entry, directory: string): string {
  const names = namesOf(entry.path);
  const isOdd = (name: string): boolean => name === ".." || (sep === "\\" && /[\\:]/.test(name));
  const isRoot = entry.path.startsWith("/") || (names.length === 0 && entry.kind !== "directory");
  if (isRoot || names.some(isOdd) || !staysInside(entry.target, names.length - 1)) {
    throw new Error(`refused the fetched ${JSON.stringify(entry.path)}, which leads out of ${directory}`);
  }
  return names.join("/");
}

/** Reports whether a link in a directory of that depth stays inside. After a name, ".." could undo another link. */
function staysInside(target: string | undefined, depth: number): boolean {
  if (target === undefined) return true;
  const names = target.split(/[\\/]/).filter((name) => name !== "" && name !== ".");
  const ups = names.filter((name) => name === "..").length;
  return !isAbsolute(target) && ups <= depth && names.lastIndexOf("..") < ups;
}
