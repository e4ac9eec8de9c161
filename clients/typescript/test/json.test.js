// Values in JSON, by the cases that all languages share. They use the cluster that e2e/typescript_test.go starts.
import assert from "node:assert/strict";
import { test } from "node:test";

import { Client } from "tandem-actors";

import { readCases } from "./cases.js";
import { internal } from "./mock.js";

const { parse, stringify } = await internal("json.js");

const client = new Client();

const kinds = {
  integer: (text) => (Number.isSafeInteger(Number(text)) ? Number(text) : BigInt(text)),
  float: Number,
  bytes: (text) => Buffer.from(text, "hex"),
  plain: JSON.parse,
  keys: (text) => new Map(JSON.parse(text).map((key) => [key, null])),
};

for (const c of readCases("values.txt")) {
  test(c.name, async () => {
    const [, kind, text] = /^(\w+) ?(.*)/.exec(c.value);
    const [reads, writes] = [c.reads || c.json, c.writes || c.json];
    if (kind === "refused") return assert.throws(() => parse(`[${reads}]`), SyntaxError);
    const value = kinds[kind](text);
    if (reads) {
      assert.deepEqual(parse(`[${reads}]`), [value]);
      assert.deepEqual(parse(`[${reads},10000000000000000]`), [value, 10n ** 16n]); // A BigInt needs another parser.
    }
    const normalize = kind === "plain" ? JSON.parse : String;
    if (writes === "refused") assert.throws(() => stringify([value]), /cannot send value\[0]/);
    else if (writes) assert.deepEqual(normalize(stringify([value])), normalize(`[${writes}]`));
    if (c.json) assert.deepEqual(await client.call("probe/same", value), value);
  });
}
