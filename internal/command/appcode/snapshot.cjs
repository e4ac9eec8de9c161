// Makes Node.js load a worker's modules from the texts that its node has saved, whatever their files hold now.
"use strict";
const { readFileSync } = require("node:fs");
const Module = require("node:module");
const { fileURLToPath, pathToFileURL } = require("node:url");
const { isMainThread } = require("node:worker_threads");

const sources = JSON.parse(readFileSync(__filename.replace(/cjs$/, "json"), "utf8"));

/** Returns the saved text of a file that needs no compiler, or undefined. */
function saved(file) {
  const text = /\.[cm]?js$/.test(file) ? sources[file] : null;
  return typeof text === "string" ? Buffer.from(text, "base64").toString() : undefined;
}

exports.load = async (url, context, next) => {
  const loaded = await next(url, context);
  const source = loaded.format === "module" && url.startsWith("file:") ? saved(fileURLToPath(url)) : undefined;
  return source === undefined ? loaded : { ...loaded, source };
};

const compile = Module.prototype._compile;
Module.prototype._compile = function (text, file, ...rest) {
  return compile.call(this, saved(file) ?? text, file, ...rest);
};

// Children must not inherit this file, because the node removes it after later reloads.
process.execArgv = process.execArgv.filter((flag) => !flag.endsWith(require("node:path").basename(__filename)));
if (isMainThread) Module.register?.(pathToFileURL(__filename));
