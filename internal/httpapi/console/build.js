// Bundles src/ into assets/. With --check, it fails if assets/ is out of date.
import { readFileSync, writeFileSync } from "node:fs";
import { build } from "esbuild";

const read = (path) => readFileSync(path, "utf8");
const libraries = Object.keys(JSON.parse(read("package.json")).dependencies);
const licenses = libraries.map((name) => `/*! ${name}\n\n${read(`node_modules/${name}/LICENSE`)}*/`);

const { outputFiles } = await build({
  entryPoints: { console: "src/main.jsx" },
  outdir: "assets",
  bundle: true,
  minify: true,
  format: "esm",
  target: ["chrome111", "firefox115", "safari16.4"],
  jsx: "automatic",
  jsxImportSource: "preact",
  footer: { js: licenses.join("\n") },
  write: false,
});

for (const { path, text } of outputFiles) {
  if (!process.argv.includes("--check")) writeFileSync(path, text);
  else if (read(path) !== text) throw new Error(`${path} is out of date; run: make console`);
}
