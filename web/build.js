// Builds the page's script and style into the Python package.  Their first lines name the sources by a hash, by
// which a test knows whether they are up to date.

import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { build } from "esbuild";

const files = ["build.js", "package-lock.json", ...readdirSync("src").sort().map((name) => `src/${name}`)];
const hash = createHash("sha256");
for (const file of files) hash.update(`${file}\0`).update(readFileSync(file));

// The page carries libraries with it, and so their licences.
const licence = (name) => readFileSync(`node_modules/${name}/LICENSE`, "utf8").trim();
const contains = `Contains dagre.  ${licence("@dagrejs/dagre")}

Contains d3-force, d3-dispatch, d3-quadtree and d3-timer.  ${licence("d3-force")}`;

await build({
  entryPoints: { page: "src/main.js" },
  outfile: "../src/polyarch/report/view/page.js",
  bundle: true, minify: true, format: "iife", target: "es2022", charset: "utf8", legalComments: "inline",
  banner: { js: `/* Built by make web from web/: ${hash.digest("hex")} */\n/* ${contains} */` },
});
await build({
  entryPoints: ["src/page.css"], outfile: "../src/polyarch/report/view/page.css", minify: true, charset: "utf8",
});
