// Finds values that JSON.stringify would lose without an error. The worker helper has the same rules.

/** Returns the name of a built-in type, also for a value from another realm. */
export const kindOf = (value: unknown): string => Object.prototype.toString.call(value).slice(8, -1);

/** Says what value is and what to do, if JSON would lose it. It does not look into fields or items. */
export function lossOf(value: unknown): string | undefined {
  if (typeof value === "number") return Number.isFinite(value) ? undefined : `${value}; send null or a string`;
  if (typeof value === "symbol" || typeof value === "function") return `a ${typeof value}; send data`;
  if (typeof value !== "object" || value === null || Array.isArray(value)) return undefined;
  return lossOfObject(value as Record<PropertyKey, unknown>);
}

function lossOfObject(value: Record<PropertyKey, unknown>): string | undefined {
  const isLazy = value[Symbol.asyncIterator] || (value[Symbol.iterator] && typeof value.next === "function");
  if (isLazy) return "an iterator or a stream; collect its items in an array";
  if (value.constructor === Object && !value[Symbol.iterator]) return undefined;
  const kind = kindOf(value);
  if (kind === "Number" || kind === "String" || kind === "Boolean") return lossOf(value.valueOf());
  if (kind === "Map") return "a Map; convert it with Object.fromEntries";
  if (kind === "Set") return "a Set; convert it with Array.from";
  if (kind === "Promise") return "a Promise; await it";
  if (value instanceof Blob) return "a Blob; pass it as input";
  const fields = Object.keys(value).filter((key) => typeof value[key] !== "function");
  if (kind === "Error" && !fields.includes("message")) return "an Error; send its message";
  if (fields.length > 0 || (kind === "Object" && !value[Symbol.iterator] && !hidesData(value))) return undefined;
  return `an instance of ${value.constructor?.name || kind} without public fields; convert it, or give it a toJSON method`;
}

/** Reports whether a class of value has getters or private fields. */
function hidesData(value: object): boolean {
  const parent = Object.getPrototypeOf(value) as object | null;
  if (!parent || !Object.getPrototypeOf(parent)) return false;
  const hasGetter = Object.values(Object.getOwnPropertyDescriptors(parent)).some((member) => member.get !== undefined);
  return hasGetter || String(parent.constructor).includes("this.#") || hidesData(parent);
}

/** Throws if one of texts has half of a surrogate pair, which UTF-8 would replace with U+FFFD. what names them. */
export function checkUTF8(what: string, ...texts: unknown[]): void {
  if (texts.flat(2).some((text) => typeof text === "string" && /\p{Surrogate}/u.test(text))) {
    throw new TypeError(`cannot send ${what}: UTF-8 has no half of a surrogate pair; cut the text between characters`);
  }
}
