// What the client needs of the fetch of Node.js, whose library is undici, beyond the standard.

import { builtin, hasBuiltins } from "./platform.js";
import type { Upload } from "./upload.js";

type Hook = "onConnect" | "onRequestStart" | "onError" | "onResponseError";
type Handler = Partial<Record<Hook, (...args: unknown[]) => unknown>>;

interface Options {
  method?: string;
  headers?: Record<string, string>;
  body?: AsyncIterable<Uint8Array> | null;
  headersTimeout?: number;
  bodyTimeout?: number;
}

interface Dispatcher {
  dispatch(options: Options, handler: Handler): boolean;
  isMockActive?: boolean;
}

let realGlobal: object | undefined;

/**
 * Returns the options of fetch that turn off the timeouts of Node.js, which end a request after five minutes without an
 * answer. The request still goes through the global dispatcher, with its proxy and certificates. onSent gets false when
 * the request begins to wait for a connection, and true when it has one.
 */
export function nodeOptions(onSent: (isSent: boolean) => void, upload: Upload): { dispatcher?: Dispatcher } {
  const version = globalThis.process?.versions?.undici;
  if (!version || !hasBuiltins) return {};
  realGlobal ??= builtin("node:vm").runInThisContext("globalThis") as object; // Jest runs code with another global.
  const global = dispatcherOf(realGlobal, version);
  if (!global) return {};
  const dispatch: Dispatcher["dispatch"] = (options, handler) => {
    const size = Number(options.headers?.["content-length"]);
    const isIterable = !global.isMockActive && options.body?.[Symbol.asyncIterator] !== undefined;
    const chunks = options.body && isIterable && size > 0 ? upload.chunks(options.body, size) : undefined;
    const connected = (): void => {
      if (!chunks) { // The request is written at once.
        const mustRenew = upload.isStale && options.method === "POST"; // Other methods are safe to repeat.
        if (mustRenew) throw Object.assign(new Error("the connection was unused for too long"), { code: "UND_ERR_SOCKET" });
        upload.sent = "all";
      }
      onSent(true);
    };
    if (prepend(handler, ["onConnect", "onRequestStart"], connected)) {
      onSent(false);
      upload.begin();
    }
    prepend(handler, ["onError", "onResponseError"], () => (upload.hasFailed = true));
    return global.dispatch({ ...options, body: chunks ?? options.body, headersTimeout: 0, bodyTimeout: 0 }, handler);
  };
  return { dispatcher: { dispatch, isMockActive: global.isMockActive } };
}

/** Runs action before a hook of handler, and reports whether that exists. names are those before and since version 8. */
function prepend(handler: Handler, names: Hook[], action: () => void): boolean {
  for (const name of names) {
    const original = handler[name];
    if (!original) continue;
    handler[name] = function (...args) {
      action();
      return original.apply(this, args);
    };
  }
  return names.some((name) => handler[name]);
}

/** Returns the dispatcher that fetch uses by default. Each version of its interface has a global of its own. */
export function dispatcherOf(global: object, version: string): Dispatcher | undefined {
  const major = parseInt(version);
  for (let n = Math.max(1, major - 6); n > 0; n--) { // Version 8 has the second, and each later one may add another.
    const found = Reflect.get(global, Symbol.for(`undici.globalDispatcher.${n}`)) as Dispatcher | undefined;
    if (found) return found;
  }
  return undefined;
}
