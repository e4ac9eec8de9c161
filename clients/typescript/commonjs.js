// Converts the compiled package to CommonJS. In Node.js, both import and require get that build, so a program has one
// copy of each class. Browsers and bundlers get the ES modules.
//
// A second run of tsc would not do: below node_modules, it takes the format from package.json, whatever its options say.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import ts from "typescript";

const dist = (name) => new URL(`dist/${name}`, import.meta.url);
const read = (name) => readFileSync(dist(name), "utf8");
const write = (name, text) => writeFileSync(dist(name), text);

mkdirSync(dist("cjs"), { recursive: true });
write("cjs/package.json", '{ "type": "commonjs" }\n');
for (const source of readdirSync(new URL("src", import.meta.url)).filter((name) => name.endsWith(".ts"))) {
  const name = source.slice(0, -".ts".length);
  const compilerOptions = { module: "commonjs", target: "es2022" };
  write(`cjs/${name}.js`, ts.transpileModule(read(`${name}.js`), { compilerOptions }).outputText);
  write(`cjs/${name}.d.ts`, read(`${name}.d.ts`));
}

for (const name of ["index", "disk", "testing"]) {
  const names = Object.keys(await import(dist(`${name}.js`))); // With *, the module would also export __esModule.
  write(`${name}.node.js`, `export { ${names.join(", ")} } from "./cjs/${name}.js";\n`);
  write(`${name}.node.d.ts`, `export * from "./cjs/${name}.js";\n`);
}
