// What differs between Node.js and browsers. This file imports no module of Node.js, so bundlers need no settings.

const node = globalThis.process?.versions?.node === undefined ? undefined : globalThis.process;

export const isBrowser = node === undefined && "location" in globalThis;

/** Returns text without blanks and a pair of quotes around it, which `docker run --env-file` keeps. */
export function clean(text: string): string {
  const value = text.replace(/^[\s\u200B]+|[\s\u200B]+$/g, "");
  return /^("[^"]*"|'[^']*')$/.test(value) ? value.slice(1, -1).trim() : value;
}

/** Returns an environment variable as it is. One that is empty counts as missing. */
export const rawVariable = (name: string): string | undefined => node?.env[name] || undefined;

/** Returns the clean value of an environment variable. One that is empty counts as missing. */
export const variable = (name: string): string | undefined => clean(rawVariable(name) ?? "") || undefined;

/** Returns the text of a file without its byte order mark. PowerShell writes UTF-16. */
export function decodeFile(data: Buffer): string {
  const isEven = data.length % 2 === 0;
  if (isEven && (data[0] === 0xfe || data[0] === 0)) data.swap16();
  return data.toString(data[0] === 0xff || (isEven && data[1] === 0) ? "utf16le" : "utf8").replace(/^\uFEFF/, "");
}

/** Whether there are modules of Node.js, and so files. */
export const hasBuiltins = node?.getBuiltinModule !== undefined;

/** Returns a module of Node.js. It needs hasBuiltins. */
export const builtin = ((id: string) => node?.getBuiltinModule(id)) as NodeJS.Process["getBuiltinModule"];

/** Returns a new SHA-256 hash, or nothing outside of Node.js. */
export const newHash = (): Hash | undefined => node?.getBuiltinModule?.("node:crypto").createHash("sha256");

interface Hash {
  update(chunk: Uint8Array): unknown;
  digest(encoding: "hex"): string;
}
