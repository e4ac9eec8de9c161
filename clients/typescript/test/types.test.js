// The programs in types/ compile against the installed package, except for the lines that they mark as errors.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";

const modules = process.env.COMPILER_MODULES;

test("wrong names, arguments and results do not compile", { skip: !modules && "needs $COMPILER_MODULES" }, () => {
  const { status, stdout, stderr } = spawnSync(process.execPath, [
    join(modules, "typescript/bin/tsc"), "--noEmit", "--declaration", "--strict", "--skipLibCheck", "--module", "node16",
    "--target", "es2022", "--types", "node", "--typeRoots", join(modules, "@types"), "typed.mts", "untyped.cts",
  ], { cwd: new URL("types", import.meta.url), encoding: "utf8" });
  assert.equal(status, 0, stdout + stderr);
});
