// The types with which the compiler checks requests against the endpoints of workers. This module has no code.

import type { Run } from "./runs.js";

/** A run of the endpoint `Name`. */
export interface TypedRun<Pools, Name> extends Run<AsJSON<ResultOf<Pools, Name>>> {
  /** Exists only for the compiler. */
  "~target"?: Name;
}

/** A run of the endpoint `Name`, or its id. */
export type RunOf<Name> = string | { id: string; "~target"?: Name };

/** Each "pool/endpoint". `Streams` selects the endpoints that stream, or the others. */
export type Names<Pools, Streams = boolean> = {
  [Pool in keyof Pools & string]: {
    [Key in keyof Pools[Pool] & string]: Signature<Pools[Pool][Key]>["streams"] & Streams extends never ? never : `${Pool}/${Key}`;
  }[keyof Pools[Pool] & string];
}[keyof Pools & string];

/** The signature of the endpoint `Name`. Without a name, nothing is known. */
type SignatureOf<Pools, Name> = [Name] extends [never] ? Signature<(arg: unknown) => unknown>
  : Name extends `${infer Pool extends keyof Pools & string}/${infer Key}` ? Signature<Pools[Pool][Key & keyof Pools[Pool]]>
  : never;

export type ArgumentOf<Pools, Name> = SignatureOf<Pools, Name>["arg"];
export type ItemOf<Pools, Name> = SignatureOf<Pools, Name>["item"];
export type ResultOf<Pools, Name> = SignatureOf<Pools, Name>["result"];

/** What a function takes, yields and returns. It looks through marks such as `stream` and `defaults`. */
type Signature<F, IsMarkedStream = false> = "~marked" extends keyof F
  ? Extract<F["~marked"], unknown[]> extends [infer Inner, infer Streams] ? Signature<Inner, IsMarkedStream | Streams> : never
  : F extends (...args: infer Args) => infer Returned
    ? { arg: Args extends [] ? null | undefined : Argument<Args[0]> } & Outcome<Awaited<Returned>, IsMarkedStream>
    : never;

/** What callers get from a function that returns T. */
type Outcome<T, IsMarkedStream> = [T] extends [never] ? { streams: boolean; item: never; result: never }
  : unknown extends T ? { streams: boolean; item: T; result: T }
  : T extends AsyncGenerator<infer Item, infer Result, never> | Generator<infer Item, infer Result, never>
    ? { streams: true; item: Awaited<Item>; result: Result }
  : Exclude<T, string | readonly unknown[] | ArrayBufferView> extends never ? OnlyResult<T, IsMarkedStream>
  : T extends AsyncIterable<infer Item> | Iterable<infer Item> ? { streams: true; item: Awaited<Item>; result: unknown }
  : OnlyResult<T, IsMarkedStream>;

type OnlyResult<T, IsMarkedStream> = { streams: true extends IsMarkedStream ? true : false; item: never; result: T };

/** The argument may be left out if the function does not need it. */
export type ArgumentAnd<T, Options> = [Extract<null | undefined, T>] extends [never] ? [arg: T, options?: Options] : [arg?: T, options?: Options];
export type ArgumentField<T> = [Extract<null | undefined, T>] extends [never] ? { arg: T } : { arg?: T };

/** What a caller may pass for a parameter of the type T. */
type Argument<T> = T extends Uint8Array ? Uint8Array | ArrayBuffer | Blob : Sent<T>;

/** No value fits a type that JSON cannot deliver: a function that expects a Date would get a string. */
type Sent<T> = unknown extends T ? T
  : T extends string | number | boolean | bigint ? T
  : T extends Date | ArrayBufferView | ArrayBuffer | Lost ? never
  : T extends readonly (infer Item)[] ? (Item[] extends T ? readonly Sent<Item>[] : { readonly [Key in keyof T]: Sent<T[Key]> })
  : { [Key in keyof T]: Sent<T[Key]> };

/** How a result or an item of the type T arrives. */
export type Received<T> = T extends Uint8Array | ArrayBuffer ? Uint8Array : AsJSON<T>;

/** What JSON makes of T. `Missing` is what becomes of undefined. */
export type AsJSON<T, Missing = null> = unknown extends T ? T
  : T extends string | number | boolean | null ? T
  : T extends void ? Missing
  : T extends bigint ? number | bigint
  : T extends Uint8Array | ArrayBuffer ? string
  : T extends { toJSON(key: never): infer Converted } ? AsJSON<Converted>
  : T extends Lost ? never
  : T extends ArrayBufferView & ArrayLike<infer Item> ? AsJSON<Item>[]
  : T extends readonly (infer Item)[] ? (Item[] extends T ? AsJSON<Item>[] : { [Key in keyof T]: AsJSON<T[Key]> })
  : { [Key in keyof T as DataKey<Key, T[Key]>]: AsJSON<T[Key], undefined> };

/** JSON leaves out methods and symbols. */
type DataKey<Key, Value> = Value extends (...args: never) => unknown ? never : Exclude<Key, symbol>;

/** Values that cannot be sent. */
type Lost = ReadonlyMap<unknown, unknown> | ReadonlySet<unknown> | symbol | ((...args: never) => unknown);
