// Runs the examples of docs/typescript.md, in Node.js or in a browser.

/** Returns the examples of the page, each with the lines that its comments say it prints. */
export function examplesOf(page) {
  const blocks = [...page.matchAll(/^```js\n(.*?)^```$/gms)].map(([, code]) => code);
  return blocks.filter((code) => !code.startsWith("// demo.mjs")).map((code) => ({
    code,
    title: page.slice(0, page.indexOf(code)).match(/^## .*/gm).at(-1).slice(3),
    needsNode: code.startsWith("// Only in Node.js"),
    prints: [...code.matchAll(/\/\/ → (.*)/g)].flatMap(([, lines]) => lines.split(" → ")),
  }));
}

/** Imports an example with load, which takes its source, and returns what it prints. */
export async function run({ code }, load) {
  const prelude = "export const printed = [], console = { log: (...values) => printed.push(values.join(' ')) };\n";
  return (await load(prelude + code)).printed;
}
