// An id from a browser reaches one run, of one endpoint.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";

import { newRunId } from "tandem-actors";

import { problem, serving } from "./mock.js";

const id = newRunId();
const runOf = (name, endpoint) => (response) => response.writeHead(200).end(JSON.stringify({ id, actor: { name }, endpoint, by: "web/ann" }));
const unknown = problem({ status: 404, code: "run-not-found", detail: "the history reaches back to noon" });
const denied = problem({ status: 403, code: "scope" });

test("findRun takes each spelling of the whole id, and each name of an entity", async (t) => {
  const long = `entity:cart:web%2F${"k".repeat(300)}`;
  for (const [target, text, answer] of [
    ["a/b", id, runOf("a", "b")], [["a", "b"], id.toUpperCase(), runOf("a", "b")], ["a/run", id.replaceAll("-", ""), runOf("a", "run:exec")],
    ["entity:cart:é (1)/b", id, runOf("entity:cart:%C3%A9%20%281%29", "b")], ["entity:cart:%37/b", id, runOf("entity:cart:web%2F7", "b")],
    [`entity:cart:${"k".repeat(300)}/b`, id, runOf(`${long.slice(0, 210)}%%${createHash("sha256").update(long).digest("base64url")}`, "b")],
  ]) {
    const { client } = await serving(t, [answer]);
    assert.equal((await client.findRun(target, text)).id, id);
  }
});

test("any other id looks unknown", async (t) => {
  const texts = new Set();
  for (const [text, ...answers] of [
    [id, unknown], [id, denied, unknown], [id, runOf("entity:cart:7", "c")], [id, runOf("entity:cart:web%2F8", "b")], [id, runOf("a", "b")],
    [id, runOf("entity:cart:7%%hash", "b")], [id.slice(-6)], [id.slice(1)], [""], ["../runs"],
  ]) {
    const { client, requests } = await serving(t, answers);
    const error = await client.findRun("entity:cart:7/b", text).catch((error) => error);
    assert.deepEqual([error.name, requests.length], ["NotFound", answers.length]);
    texts.add(JSON.stringify({ ...error, text: error.message }).replaceAll(`\\"${text}\\"`, "ID"));
  }
  assert.equal(texts.size, 1);
});

test("a refused token is not taken for an unknown id", async (t) => {
  const { client } = await serving(t, [denied, denied]);
  await assert.rejects(client.findRun("a/b", id), { name: "Denied" });
});
