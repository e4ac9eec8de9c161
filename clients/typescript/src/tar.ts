// Files travel as tar archives in the PAX format, of which this file reads and writes what pools use.

import { concat, decode, encode } from "./streams.js";

/** A file, directory or symbolic link that is sent to a job or fetched from it. */
export interface Entry {
  /** Relative to the job's directory, with slashes. */
  path: string;
  kind: "file" | "directory" | "link";
  /** The permission bits. */
  mode: number;
  /** In milliseconds since 1970. */
  modified: number;
  /** Where a link leads. */
  target?: string;
  size: number;
  /** The bytes of a file. They can only be read until the next entry is asked for. */
  data: AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
}

const block = 512;
const flags = { file: "0", directory: "5", link: "2" } as const;

/** The offset and the length of the fields in a header. */
const fields = {
  name: [0, 100], mode: [100, 8], size: [124, 12], mtime: [136, 12], sum: [148, 8], flag: [156, 1], link: [157, 100],
  magic: [257, 8], prefix: [345, 155],
} as const;

const padding = (size: number): number => (block - (size % block)) % block;

/** Yields the archive of some entries. */
export async function* pack(entries: AsyncIterable<Entry>): AsyncGenerator<Uint8Array, void> {
  for await (const entry of entries) {
    const mtime = Math.max(0, entry.modified / 1000);
    const records = concat([
      record("path", entry.path), record("size", String(entry.size)), record("mtime", mtime.toFixed(3)),
      ...(entry.target === undefined ? [] : [record("linkpath", entry.target)]),
    ]);
    const extension = [header("x", 0, records.length), records, new Uint8Array(padding(records.length))];
    yield concat([...extension, header(flags[entry.kind], entry.mode, 0)]);
    let size = 0;
    for await (const chunk of entry.data) {
      if ((size += chunk.length) > entry.size) break;
      yield chunk;
    }
    if (size !== entry.size) throw new Error(`${entry.path} has changed while it was sent`);
    yield new Uint8Array(padding(size));
  }
  yield new Uint8Array(2 * block);
}

/** Returns a record of an extended header. It begins with its own length. */
function record(key: string, value: string): Uint8Array {
  const rest = ` ${key}=${value}\n`;
  const length = encode(rest).length;
  return encode(length + String(length + String(length).length).length + rest);
}

function header(flag: string, mode: number, size: number): Uint8Array {
  const bytes = new Uint8Array(block);
  const put = (field: keyof typeof fields, text: string): void => bytes.set(encode(text), fields[field][0]);
  put("name", "entry"); // The extended header has the path.
  put("mode", (mode & 0o777).toString(8));
  put("size", size.toString(8));
  put("flag", flag);
  put("magic", "ustar\u000000");
  put("sum", " ".repeat(8)); // The sum counts its own field as spaces.
  put("sum", bytes.reduce((sum, byte) => sum + byte).toString(8).padStart(6, "0") + "\0");
  return bytes;
}

/** Yields the entries of an archive. If there is not a single byte, there are none. */
export async function* unpack(archive: AsyncIterator<Uint8Array, void>): AsyncGenerator<Entry, void> {
  let chunk: Uint8Array = new Uint8Array();
  let position = 0;

  /** Yields the bytes up to that position in the archive. */
  async function* upTo(end: number): AsyncGenerator<Uint8Array, void> {
    while (position < end) {
      if (chunk.length === 0) {
        const next = await archive.next();
        if (next.done && position === 0) return;
        if (next.done) throw new Error("the archive of the fetched files is cut off");
        chunk = next.value;
      }
      const part = chunk.subarray(0, end - position);
      chunk = chunk.subarray(part.length);
      position += part.length;
      yield part;
    }
  }

  async function read(size: number): Promise<Uint8Array> {
    const parts: Uint8Array[] = [];
    for await (const part of upTo(position + size)) parts.push(part);
    return concat(parts);
  }

  for (let extended = new Map<string, string>(); ; ) {
    const bytes = await read(block);
    if (bytes.every((byte) => byte === 0)) return;
    const text = (field: keyof typeof fields): string =>
      decode(bytes.subarray(fields[field][0]).subarray(0, fields[field][1])).split("\0")[0] ?? "";
    const number = (field: keyof typeof fields): number => Number(extended.get(field) ?? parseInt(text(field), 8)) || 0;
    const [size, flag] = [number("size"), text("flag")];
    const end = position + size + padding(size);
    if (flag === "x") {
      extended = parseRecords((await read(end - position)).subarray(0, size));
      continue;
    }
    const path = (extended.get("path") ?? (text("prefix") && text("prefix") + "/") + text("name")).replace(/\/$/, "");
    const kind = (["file", "directory", "link"] as const).find((each) => flags[each] === flag);
    if (!kind) throw new Error(`the fetched ${path} is no file, directory or symbolic link`);
    const target = kind === "link" ? (extended.get("linkpath") ?? text("link")) : undefined;
    const [mode, modified] = [number("mode") & 0o777, number("mtime") * 1000];
    yield { path, kind, mode, modified, target, size, data: upTo(position + size) };
    for (const rest = upTo(end); !(await rest.next()).done; ); // Skips what the caller has not read.
    extended = new Map();
  }
}

function parseRecords(bytes: Uint8Array): Map<string, string> {
  const records = new Map<string, string>();
  while (bytes.length > 0) {
    const length = parseInt(decode(bytes.subarray(0, 12)));
    const [, key, value] = /^\d+ ([^=]+)=(.*)\n$/s.exec(decode(bytes.subarray(0, length))) ?? [];
    if (key === undefined || value === undefined) throw new Error("the archive of the fetched files is damaged");
    records.set(key, value);
    bytes = bytes.subarray(length);
  }
  return records;
}
