// The error with which a Go actor rejects its argument.
import assert from "node:assert/strict";
import { test } from "node:test";

import { BadRequest, RemoteError } from "tandem-actors";

import { problem, serving } from "./mock.js";

test("a rejection is a BadRequest, and still a RemoteError", async (t) => {
  class Own extends BadRequest {}
  async function classesOf(body) {
    const { client } = await serving(t, [problem(body)]);
    const error = await client.call("shop/check", {}).catch((error) => error);
    return [BadRequest, RemoteError, Own].map((kind) => error instanceof kind);
  }
  assert.deepEqual(await classesOf({ status: 500, code: "failed", rejected: true }), [true, true, false]);
  assert.deepEqual(await classesOf({ status: 500, code: "failed" }), [false, true, false]);
  assert.deepEqual(await classesOf({ status: 422, code: "argument" }), [true, false, false]);
});
