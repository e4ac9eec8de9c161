// Puts the entries that a job has returned into a local directory, and destroys nothing there. It needs Node.js.

import { createHash, randomUUID } from "node:crypto";
import { createReadStream, type Stats } from "node:fs";
import * as fs from "node:fs/promises";
import { basename, dirname, isAbsolute, join, relative, resolve, sep } from "node:path";

import { above, type Changes, isSame } from "./changes.js";
import { type Content, decide, type Facts } from "./decide.js";
import { hashing, type Manifest, namesOf, type Sent } from "./manifest.js";
import { matches, stemOf } from "./patterns.js";
import type { Entry } from "./tar.js";

/** The names of temporary files begin so. */
export const partPrefix = ".tandem-part-";

/** The most bytes in a name. */
const maxName = 255;

/** How many links a path may pass, as in Linux. */
const maxLinks = 40;

/** In milliseconds. Some file systems round times to two seconds. */
const maxSkew = 3000;

/** What is known of a temporary file or link. */
interface Part {
  content: Content;
  stats: Stats;
  /** The start of the call, by the clock of its file system. */
  began: number;
}

/** The directory into which one call fetches. It takes only names that stay inside. */
export class Folder {
  /** From what has stayed to the result beside it. */
  readonly conflicts = new Map<string, string>();
  /** A sentence for each new link that was asked for, and leads to nothing. */
  readonly dangling: string[] = [];

  readonly #root: string;
  readonly #realRoot: string;
  readonly #isCopy: boolean;
  readonly #manifest: Manifest;
  readonly #links = new Map<string, Entry>(); // They wait for finish.
  readonly #fetched = new Set<string>(); // The names that are installed, and the directories above them.
  readonly #made = new Map<string, Date>(); // The new directories, and the times that finish gives them.
  readonly #changes: Changes;

  static async open(manifest: Manifest, changes: Changes): Promise<Folder> {
    const { root } = changes;
    await fs.mkdir(root, { recursive: true });
    const realRoot = await fs.realpath(root);
    const folder = new Folder(changes, realRoot, realRoot !== (await fs.realpath(".")), manifest);
    if (folder.#isCopy) changes.meet(join(root, "."), await fs.stat(root));
    return folder;
  }

  private constructor(changes: Changes, realRoot: string, isCopy: boolean, manifest: Manifest) {
    this.#changes = changes;
    this.#root = changes.root;
    this.#realRoot = realRoot;
    this.#isCopy = isCopy;
    this.#manifest = manifest;
  }

  /** Installs a file or a directory. It keeps a link for finish. */
  async add(name: string, entry: Entry): Promise<void> {
    const link = above(name).find((each) => this.#links.has(each));
    if (link !== undefined) throw throughLink(join(this.#root, link));
    if (entry.kind === "directory") {
      if (decide(this.#facts(name, entry, "directory")) === "skip") return;
      await this.#makeDirectory(namesOf(name), entry);
      this.#note(name);
    } else if (entry.target === undefined) {
      await this.#install(name, entry);
    } else {
      this.#links.set(name, entry);
    }
  }

  /** Installs the links, and gives the new directories their times. */
  async finish(): Promise<void> {
    await this.#installLinks();
    for (const [path, time] of this.#made) await fs.utimes(path, time, time).catch(() => {}); // Not all file systems allow that.
  }

  /** Installs each link after those through which it leads. */
  async #installLinks(): Promise<void> {
    for (let waiting = 0; waiting !== this.#links.size; ) {
      waiting = this.#links.size;
      for (const [name, entry] of this.#links) {
        if (!(await this.#resolves(name, entry.target ?? ""))) continue;
        await this.#install(name, entry);
        this.#links.delete(name);
      }
    }
    for (const [name, entry] of this.#links) {
      if (!(await this.#install(name, entry, true))) continue;
      const sentence = `${join(this.#root, name)} is a link to ${entry.target}, which was not fetched`;
      const [{ patterns }, parent] = [this.#manifest, above(name).at(-1) ?? ""];
      const isInDirectory = patterns.length === 0 || patterns.some((pattern) => matches(pattern, parent));
      const isOwn = this.#manifest.sent.get(name)?.content === `link ${entry.target}`; // It is no result.
      if (isInDirectory || isOwn) process.emitWarning(sentence); // A directory may have any links.
      else this.dangling.push(sentence);
    }
  }

  #note(name: string): void {
    for (const each of [name, ...above(name)]) this.#fetched.add(each);
  }

  #isFromHere(name: string): boolean {
    const sources = this.#manifest.sources.get(name) ?? [];
    return sources.includes(join(this.#realRoot, name)) || sources.includes(resolve(this.#root, name));
  }

  /** Reports whether what has that name here was fetched, or sent from here. */
  #isOfJob(name: string): boolean {
    return !this.conflicts.has(join(this.#root, name)) && (this.#fetched.has(name) || this.#isFromHere(name));
  }

  /** Returns all facts but those about the destination. */
  #facts(name: string, { kind, mode, modified }: Entry, fetched: Content): Facts {
    const sent = this.#manifest.sent.get(name);
    if (!sent) return { fetched };
    const isTouched = kind === "file" && (mode !== sent.mode || isNewTime(modified, sent));
    const isCopy = this.#isCopy || this.#manifest.patterns.some((pattern) => isName(pattern) && matches(pattern, name));
    return { fetched, sent: sent.content, isFromHere: this.#isFromHere(name), isCopy, isTouched };
  }

  /** Installs a file or a link, and reports whether it has got its name without replacing other content. */
  async #install(name: string, entry: Entry, isBroken = false): Promise<boolean> {
    const [path, parents] = [join(this.#root, name), namesOf(name).slice(0, -1)];
    const sent = this.#manifest.sent.get(name);
    const temporary = join(await this.#nearestDirectory(parents), partPrefix + randomUUID());
    try {
      const part = await writePart(temporary, entry, this.#manifest.began);
      const facts = { ...this.#facts(name, entry, part.content), isBroken };
      if (decide({ ...facts, local: part.content }) === "skip") return false; // No local content changes that.
      if (entry.target !== undefined) await this.#checkTarget(name, entry.target);
      return await exclusively(async () => {
        const isReached = (await this.#nearestDirectory(parents)) === dirname(path);
        const stats = isReached ? await statsOf(path) : undefined;
        const found = stats ? await look(path, stats, this.#changes.latest(name, stats), part, facts, sent) : {};
        let action = decide({ ...facts, ...found });
        if (action === "touch" && stats && (stats.isSymbolicLink() || stats.nlink > 1)) action = "write"; // Never through a link.
        if (action === "touch" && sent) await touch(path, entry, sent, part.stats.mode);
        if (action === "touch" || action === "skip") return false;
        const destination = isReached ? path : join(await this.#makeDirectory(parents), basename(path));
        if (action === "write") this.#note(name);
        if (action === "write" && stats) this.#changes.noteUnlink(stats);
        await fs.rename(temporary, action === "keep both" ? await this.#beside(destination, part) : destination);
        return found.local === undefined || found.local === part.content;
      });
    } finally {
      await fs.rm(temporary, { force: true });
    }
  }

  /** Refuses a link that leads out through one that was here before. */
  async #checkTarget(name: string, target: string): Promise<void> {
    const below = relative(this.#realRoot, await endOf(join(this.#realRoot, dirname(name), target)));
    if (isAbsolute(below) || below.split(sep)[0] === "..") {
      throw new Error(`refused the fetched ${JSON.stringify(name)}, which leads out of ${this.#root}`);
    }
  }

  /** Returns the deepest directory along names that exists and is not reached through a link. */
  async #nearestDirectory(names: string[]): Promise<string> {
    let path = join(this.#root, ".");
    for (const name of names) {
      const stats = await statsOf(join(path, name));
      if (!stats?.isDirectory()) break;
      this.#changes.meet((path = join(path, name)), stats);
    }
    return path;
  }

  /** Returns the directory for names. If a local file is in its way, the directory is beside that. */
  async #makeDirectory(names: string[], entry?: Entry): Promise<string> {
    let path = this.#root;
    for (const [i, name] of names.entries()) {
      const stats = await statsOf((path = join(path, name)));
      if (stats?.isSymbolicLink()) throw throughLink(path);
      if (stats?.isDirectory()) {
        this.#changes.meet(path, stats);
        continue;
      }
      if (stats) path = this.conflicts.get(path) ?? (await this.#beside(path));
      const isEntry = entry && i === names.length - 1;
      await fs.mkdir(path, { recursive: true, mode: isEntry ? (entry.mode & 0o777) | 0o700 : 0o777 });
      if (isEntry) this.#made.set(path, new Date(entry.modified));
    }
    return path;
  }

  /**
   * Notes a conflict, and returns a name for the result that may not replace path. The name is free or has the content
   * of part, so that repeating a call adds no copies.
   */
  async #beside(path: string, part?: Part): Promise<string> {
    for (let digits = part ? digestOf(part.content) : randomUUID(); ; digits = randomUUID()) {
      const [characters, suffix] = [[...basename(path)], `.tandem-${digits.slice(0, 8)}`];
      while (Buffer.byteLength(characters.join("") + suffix) > maxName) characters.pop();
      const free = join(dirname(path), characters.join("") + suffix);
      if (!(await isFreeFor(free, part))) continue;
      this.conflicts.set(path, free);
      return free;
    }
  }

  /** Reports whether a link would lead to something of the job, and not through its own name. */
  async #resolves(link: string, target: string): Promise<boolean> {
    const own = await statsOf(join(this.#root, link));
    const [at, rest] = [namesOf(link).slice(0, -1), namesOf(target)];
    let passedSentLink = false; // The target of such a link is up to the user.
    for (let hops = 0, element; (element = rest.shift()) !== undefined; ) {
      if (element === "..") {
        if (at.pop() === undefined) return false;
        continue;
      }
      const name = [...at, element].join("/");
      if (link.startsWith(name + "/")) {
        at.push(element);
        continue;
      }
      const stats = !this.#links.has(name) && (await statsOf(join(this.#root, name)));
      if (!stats || (own && isSame(own, stats))) return false;
      if ((stats.isSymbolicLink() || rest.length === 0) && !passedSentLink && !this.#isOfJob(name)) return false;
      if (stats.isSymbolicLink()) {
        const next = await targetOf(join(this.#root, name));
        if (isAbsolute(next) || ++hops > maxLinks) return false;
        passedSentLink ||= !this.#fetched.has(name);
        rest.unshift(...namesOf(next));
      } else {
        at.push(element);
      }
    }
    return true;
  }
}

let turn: Promise<unknown> = Promise.resolve();

/** Runs step after all earlier ones, so that no call of this process writes between another's look and its rename. */
function exclusively<T>(step: () => Promise<T>): Promise<T> {
  const done = turn.then(step);
  turn = done.catch(() => {}); // The caller gets the error.
  return done;
}

/** Writes an entry under a temporary name. Writing in place would follow a link, or leave half a file. */
async function writePart(path: string, { target, data, mode, modified }: Entry, began: number): Promise<Part> {
  const hash = createHash("sha256");
  if (target === undefined) await fs.writeFile(path, hashing(data, hash), { mode, flag: "wx" });
  else await fs.symlink(target, path);
  const before = Date.now();
  await fs.lutimes(path, new Date(), new Date(modified));
  const stats = await fs.lstat(path);
  const content: Content = target === undefined ? `file ${hash.digest("hex")}` : `link ${target}`;
  return { content, stats, began: began + skew(before, stats.ctimeMs, Date.now()) };
}

/** Returns how far the clock of a file system is ahead, from the time that it gave a file between two of ours. */
export function skew(before: number, stamp: number, after: number): number {
  return before - maxSkew <= stamp && stamp <= after + maxSkew ? 0 : stamp - before;
}

/** Returns the facts about a destination, which has last changed at the time changed. */
async function look(
  path: string,
  stats: Stats,
  changed: number,
  part: Part,
  facts: Facts,
  sent?: Sent,
): Promise<Pick<Facts, "local" | "isNewer">> {
  const isNewer = changed >= part.began;
  let local: Content = "other";
  if (!stats.isFile() && !stats.isSymbolicLink()) {
    local = "directory";
  } else if (stats.isSymbolicLink()) {
    local = `link ${await targetOf(path)}`;
    const wasFollowed = sent?.kind === "file" && facts.isFromHere && !isNewer; // fromDisk has named this link.
    if (wasFollowed && local !== facts.fetched) local = await read(path, [sent.size]);
  } else if (facts.isFromHere || isNewer) { // Otherwise its content changes nothing.
    local = await read(path, [part.stats.size, sent?.size]);
  }
  return { local, isNewer };
}

/** Returns the content of a local file, if it has one of these sizes and stays the same while it is read. */
async function read(path: string, sizes: (number | undefined)[]): Promise<Content> {
  try {
    const [before, hash] = [await fs.stat(path), createHash("sha256")];
    if (!before.isFile() || !sizes.includes(before.size)) return "other";
    for await (const chunk of createReadStream(path)) hash.update(chunk as Uint8Array);
    const after = await fs.stat(path);
    return isSame(before, after) && before.ctimeMs === after.ctimeMs ? `file ${hash.digest("hex")}` : "other";
  } catch {
    return "other"; // The file then stays.
  }
}

/** Applies what the job has changed of the mode and the time. A new permission must be among those allowed. */
async function touch(path: string, { mode, modified }: Entry, sent: Sent, allowed: number): Promise<void> {
  const [stats, changed] = [await fs.lstat(path), (mode ^ sent.mode) & 0o777];
  if (changed) await fs.chmod(path, (stats.mode & 0o7777 & ~changed) | (mode & changed & allowed));
  if (isNewTime(modified, sent)) await fs.utimes(path, new Date(), new Date(modified));
}

/** Reports whether path has nothing, or the content of part. */
async function isFreeFor(path: string, part?: Part): Promise<boolean> {
  const stats = await statsOf(path);
  if (!stats || !part) return !stats;
  return part.content === (stats.isSymbolicLink() ? `link ${await targetOf(path)}` : await read(path, [part.stats.size]));
}

/** Returns the hash by which the command, too, names the second version of a file or a link. */
function digestOf(content: Content): string {
  const text = content.slice(content.indexOf(" ") + 1);
  return content.startsWith("file") ? text : createHash("sha224").update(text).digest("hex");
}

/** Is like realpath, for an absolute path that may lead to nothing. */
async function endOf(path: string, budget = { links: maxLinks }): Promise<string> {
  const real = await fs.realpath(path).catch(() => undefined);
  if (real !== undefined || dirname(path) === path) return real ?? path;
  const directory = await endOf(dirname(path), budget);
  const target = await fs.readlink(path).catch(() => undefined);
  if (target === undefined || budget.links-- <= 0) return join(directory, basename(path));
  return endOf(resolve(directory, target), budget);
}

async function statsOf(path: string): Promise<Stats | undefined> {
  return fs.lstat(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "ENOENT" && error.code !== "ENOTDIR") throw error;
    return undefined;
  });
}

const targetOf = async (path: string): Promise<string> => (await fs.readlink(path)).replaceAll(sep, "/");

/** An archive of this client has whole milliseconds, and the node's file system may round down. */
const isNewTime = (time: number, sent: Sent): boolean => time - sent.modified >= 1 || sent.modified - time > maxSkew;

/** Reports whether a pattern has no wildcards, and is not the whole directory. */
const isName = (pattern: string): boolean => namesOf(pattern).length > 0 && stemOf(pattern).isWhole;

const throughLink = (path: string): Error => new Error(`refused to write fetched files through the link ${path}`);
