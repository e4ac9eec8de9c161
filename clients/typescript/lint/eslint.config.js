import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import globals from "globals";
import typescript from "typescript-eslint";

export default defineConfig(
  { ignores: ["**/dist/", "examples/batching/client/", "clients/typescript/test/**/*.{cts,mts}"] },
  js.configs.recommended,
  { files: ["clients/**/*.{js,mjs}", "tools/**/*.mjs"], languageOptions: { globals: globals.node } },
  { files: ["examples/**/*.js", "internal/**/*.js"], languageOptions: { globals: globals.browser } },
  {
    files: ["**/*.ts"],
    extends: [typescript.configs.recommendedTypeChecked],
    languageOptions: { parserOptions: { projectService: true } },
    rules: { "@typescript-eslint/explicit-function-return-type": ["error", { allowExpressions: true }] },
  },
);
