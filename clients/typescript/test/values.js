// The values that the client and the worker helper must treat alike.
import { Readable } from "node:stream";
import { runInNewContext } from "node:vm";

class Point {
  x = 1;
  move = () => this.x++;
}

class Money {
  #cents = 5;
  cents() { return this.#cents; }
}

/** Values that JSON would lose, and what the error calls them. */
export const refused = [
  [NaN, "NaN"], [-Infinity, "-Infinity"], [new Number(NaN), "NaN"], [new Date(NaN), "invalid Date"],
  [new Map([[1, 2]]), "Map"], [runInNewContext("new Map([[1, 2]])"), "Map"], [new Set([1]), "Set"],
  [Object.assign(new Set([1]), { limit: 1 }), "Set"], [{ toJSON: () => new Set([1]) }, "Set"], [new WeakMap(), "WeakMap"],
  [Promise.resolve(1), "Promise"], [Object.assign(new Error("x"), { code: 1 }), "Error"], [/x/, "RegExp"],
  [Symbol("x"), "symbol"], [() => 1, "function"], [new Money(), "Money"], [new (class Euro extends Money {})(), "Euro"],
  [new Blob(["x"]), "Blob"], [new Headers({ a: "b" }), "Headers"], [new URLSearchParams("a=b"), "URLSearchParams"],
  [new Response("x"), "Response"], [new DataView(new ArrayBuffer(1)), "DataView"],
  [[1].values(), "iterator"], [Readable.from([1]), "stream"], [{ *[Symbol.iterator]() { yield 1; } }, "Object"],
];

/** Values that travel, and how they arrive. */
export const accepted = [
  [new Date(0), "1970-01-01T00:00:00.000Z"], [new URL("a:b"), "a:b"], [Object.assign(new Map(), { toJSON: () => 1 }), 1],
  [{ a: undefined, b: [undefined], c() {} }, { b: [null] }], [new Point(), { x: 1 }], [new (class Done {})(), {}],
  [Object.create(null), {}], [runInNewContext("({})"), {}], [new String(""), ""], [new Number(1), 1],
  [{ constructor: null, next: 1, toJSON: 2 }, { constructor: null, next: 1, toJSON: 2 }],
  [{ rows: [1], *[Symbol.iterator]() { yield 1; } }, { rows: [1] }],
  [new Float32Array([0.5]), [0.5]], [new BigInt64Array([1n]), [1]], [new Uint8Array([97]).buffer, "YQ=="],
];

/** Returns an object that has value at .rows[1].cells[0]. */
export const nest = (value) => ({ before: { a: [null] }, rows: [{}, { cells: [value] }] });
