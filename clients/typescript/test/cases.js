// Reads the cases that the tests in Go, Python and TypeScript share. See clients/testdata/README.md.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";

// e2e/typescript_test.go runs these tests outside of the repository, with a copy of the cases beside them.
const directory = ["testdata/", "../../testdata/"].map((path) => new URL(path, import.meta.url)).find(existsSync);

export function readCases(file) {
  const [defaults, ...blocks] = readFileSync(new URL(file, directory), "utf8").split("\n== ");
  assert.ok(blocks.length > 0, `${file} has no cases`);
  return blocks.map((block) => fieldsOf(`${defaults}\nname: ${block}`));
}

function fieldsOf(text) {
  const fields = {};
  for (const [, key, languages, value] of text.matchAll(/^([a-z-]+)(?: \((.*?)\))?: ?(.*)$/gm)) {
    if (!languages || languages.includes("typescript")) fields[key] = value;
  }
  return fields;
}

export const shell = (script) => script && execFileSync("sh", ["-ec", script]);

export const words = (text) => text.split(" ").filter(Boolean);
