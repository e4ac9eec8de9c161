// JSON as the worker helper treats it: integers beyond 2^53 - 1 are BigInts, and bytes inside a value are base64 text.
// A number of that size gets the mark E0 after its digits. Nodes remove it for code in other languages.

import { kindOf, lossOf } from "./loss.js";

// On the way through JSON.parse and JSON.stringify, a BigInt or a large number is a string with this prefix.
const bigPrefix = `bigint-${Math.random().toString(36).slice(2)}:`;

/** Is like JSON.parse for an object or an array, but keeps large integers exact. */
export function parse(text: string): unknown {
  if (!/[:,[]\s*-?\d{16}/.test(text)) return JSON.parse(text);
  let inString = false;
  const marked = text.replace(/\\.|"|(?<![\d.eE+-])-?\d{16,}(?![\d.eE])/g, (token) => {
    if (token === '"') inString = !inString;
    return inString || token === '"' || Number.isSafeInteger(Number(token)) ? token : `"${bigPrefix}${token}"`;
  });
  return JSON.parse(marked, (_, value: unknown) =>
    typeof value === "string" && value.startsWith(bigPrefix) ? BigInt(value.slice(bigPrefix.length)) : value,
  );
}

/**
 * Is like JSON.stringify, but writes BigInts as numbers, bytes as base64, other typed arrays as arrays, and undefined as
 * null. It throws a TypeError for what JSON would lose, in which the value has that name.
 */
export function stringify(value: unknown, name = "value"): string {
  const path: { key: string; converted: unknown }[] = []; // The objects around the current field.
  const text = JSON.stringify(value, function (this: Record<string, unknown>, key, converted: unknown) {
    while (path.length > 0 && path.at(-1)?.converted !== this) path.pop();
    const original = this[key]; // A Buffer has already been through its toJSON.
    const bytes = bytesOf(original);
    if (bytes) return base64(bytes);
    if (typeof converted === "bigint") return bigPrefix + converted;
    if (typeof converted === "function" && path.length > 0 && !Array.isArray(this)) return undefined; // A method is no data.
    if (ArrayBuffer.isView(converted) && "length" in converted) converted = Array.from(converted as Float64Array);
    const isInvalidDate = converted === null && original !== null && kindOf(original) === "Date";
    const loss = isInvalidDate ? "an invalid Date; send null" : lossOf(converted);
    if (loss) {
      const steps = [...path, { key }].slice(1).map(({ key }) => (/^\d+$/.test(key) ? `[${key}]` : `.${key}`));
      throw new TypeError(`cannot send ${name}${steps.join("")} as JSON: it is ${loss}`);
    }
    if (typeof converted === "object") path.push({ key, converted });
    return isLarge(converted) ? `${bigPrefix}${converted}E0` : converted;
  }) as string | undefined;
  return text?.replace(new RegExp(`"${bigPrefix}([-E\\d]+)"`, "g"), "$1") ?? "null";
}

/** Reports whether value is a number that would be read as a BigInt. From 1e21 on, numbers have an exponent. */
const isLarge = (value: unknown): value is number =>
  typeof value === "number" && Math.abs(value) > Number.MAX_SAFE_INTEGER && Math.abs(value) < 1e21;

/** Returns a view of value if that is a Uint8Array or an ArrayBuffer. Under Jest, instanceof misses those of Node.js. */
export function bytesOf(value: unknown): Uint8Array | undefined {
  const kind = (value as Uint8Array | ArrayBuffer | undefined)?.[Symbol.toStringTag];
  if (kind === "Uint8Array") return value as Uint8Array;
  return kind === "ArrayBuffer" ? new Uint8Array(value as ArrayBuffer) : undefined;
}

/** Returns a string that has one character for each byte. */
export function latin1(bytes: Uint8Array): string {
  let text = "";
  for (let at = 0; at < bytes.length; at += 8192) text += String.fromCharCode(...bytes.subarray(at, at + 8192));
  return text;
}

const base64 = (bytes: Uint8Array): string => btoa(latin1(bytes));

export const fromBase64 = (text: string): Uint8Array => Uint8Array.from(atob(text), (c) => c.charCodeAt(0));
