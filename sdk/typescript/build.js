// Compiles src/ twice: to ES modules in dist/esm, and to CommonJS in dist/cjs. Run it with "npm run build".
// Node.js can require an ES module, but Jest 30 cannot without a flag.
import { execSync } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";

rmSync("dist", { recursive: true, force: true });
execSync("tsc", { stdio: "inherit" });
execSync("tsc --module commonjs --moduleResolution bundler --outDir dist/cjs", { stdio: "inherit" });

// Node.js and TypeScript take the format of a file from the nearest package.json.
writeFileSync("dist/cjs/package.json", `${JSON.stringify({ type: "commonjs" })}\n`);
