// Files on disk, for the options send and into. Only Node.js can import this module.

import { randomUUID } from "node:crypto";
import { createReadStream } from "node:fs";
import * as fs from "node:fs/promises";
import { basename, dirname, isAbsolute, join, relative, resolve, sep } from "node:path";

import type { Entry } from "./tar.js";

/**
 * Yields files and whole directories, for the option `send`. A path below the working directory keeps its place in the
 * job's directory, so "." sends all of it. Any other path arrives under its last name. Links that lead out, and special
 * files such as sockets, are skipped with a warning.
 */
export async function* fromDisk(...paths: string[]): AsyncGenerator<Entry, void> {
  for (const path of paths) {
    const below = relative(".", path);
    const isBelow = !isAbsolute(below) && below.split(sep)[0] !== "..";
    const real = await fs.realpath(path);
    const stats = await fs.stat(real);
    if (!stats.isFile() && !stats.isDirectory()) throw new Error(`cannot send ${path}: it is no file or directory`);
    yield* walk(real, isBelow ? below.replaceAll(sep, "/") : basename(resolve(path)));
  }
}

async function* walk(file: string, path: string): AsyncGenerator<Entry, void> {
  const stats = await fs.lstat(file);
  const entry = { path, mode: stats.mode & 0o777, modified: stats.mtimeMs, size: 0, data: [] };
  if (stats.isSymbolicLink()) {
    const target = await fs.readlink(file);
    if (staysInside(target, path.split("/").length - 1)) yield { ...entry, kind: "link", target };
    else process.emitWarning(`${file} is not sent: its link leads out of the job's directory`);
  } else if (stats.isFile()) {
    const data = { [Symbol.asyncIterator]: () => createReadStream(file)[Symbol.asyncIterator]() };
    yield { ...entry, kind: "file", size: stats.size, data };
  } else if (stats.isDirectory()) {
    if (path) yield { ...entry, kind: "directory" };
    for (const name of (await fs.readdir(file)).sort()) yield* walk(join(file, name), path ? `${path}/${name}` : name);
  } else {
    process.emitWarning(`${file} is not sent: it is no file, directory or symbolic link`);
  }
}

/**
 * Returns a function that writes fetched files below a directory, for the option `into`. A file replaces an older one
 * only when it is whole. The function writes through no link, and refuses paths and links that lead out.
 */
export function toDisk(directory: string): (entries: AsyncIterable<Entry>) => Promise<void> {
  return async (entries) => {
    for await (const entry of entries) {
      const names = entry.path.split("/").filter((name) => name !== "" && name !== ".");
      const isOdd = (name: string): boolean => name === ".." || (sep === "\\" && /[\\:]/.test(name));
      const isRoot = entry.path.startsWith("/") || (names.length === 0 && entry.kind !== "directory");
      if (isRoot || names.some(isOdd) || !staysInside(entry.target, names.length - 1)) {
        throw new Error(`refused the fetched ${JSON.stringify(entry.path)}, which leads out of ${directory}`);
      }
      await makeDirectories(directory, entry.kind === "directory" ? names : names.slice(0, -1));
      if (entry.kind !== "directory") await replace(join(directory, ...names), entry);
    }
  };
}

/** Reports whether a link in a directory of that depth stays inside. After a name, ".." could undo another link. */
function staysInside(target: string | undefined, depth: number): boolean {
  if (target === undefined) return true;
  const names = target.split(/[\\/]/).filter((name) => name !== "" && name !== ".");
  const ups = names.filter((name) => name === "..").length;
  return !isAbsolute(target) && ups <= depth && names.lastIndexOf("..") < ups;
}

async function makeDirectories(root: string, names: string[]): Promise<void> {
  await fs.mkdir(root, { recursive: true });
  let path = root;
  for (const name of names) {
    path = join(path, name);
    const stats = await fs.lstat(path).catch(() => undefined);
    if (stats?.isSymbolicLink()) throw new Error(`refused to write fetched files through the link ${path}`);
    if (!stats?.isDirectory()) await fs.mkdir(path, { recursive: true });
  }
}

async function replace(path: string, { target, data, mode, modified }: Entry): Promise<void> {
  const temporary = join(dirname(path), `.tandem-${randomUUID()}`);
  try {
    if (target === undefined) await fs.writeFile(temporary, data, { mode, flag: "wx" });
    else await fs.symlink(target, temporary);
    await fs.lutimes(temporary, new Date(), new Date(modified));
    await fs.rename(temporary, path);
  } catch (error) {
    await fs.rm(temporary, { force: true });
    throw error;
  }
}
