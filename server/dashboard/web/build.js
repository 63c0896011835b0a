// Bundles src into ../files. scripts/dashboard runs this, and compresses the assets.
import { build } from "esbuild";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";

const { metafile } = await build({
  entryPoints: ["src/main.tsx", "src/styles/main.css"],
  outdir: "../files/assets",
  entryNames: "[name]-[hash]",
  chunkNames: "[name]-[hash]",
  bundle: true,
  splitting: true,
  minify: true,
  format: "esm",
  target: "es2022",
  legalComments: "none",
  metafile: true,
  logLevel: "warning",
});

const outputs = Object.entries(metafile.outputs);
const url = (file) => file.replace("../files", "/ui");
const [script, { imports }] = outputs.find(([, o]) => o.entryPoint === "src/main.tsx");
const [styles] = outputs.find(([, o]) => o.entryPoint === "src/styles/main.css");
const preloads = imports
  .filter((i) => i.kind === "import-statement")
  .map((i) => `<link rel="modulepreload" nonce="@NONCE@" href="${url(i.path)}" />`);
writeFileSync(
  "../files/index.html",
  readFileSync("src/index.html", "utf8")
    .replace("@SCRIPT@", url(script))
    .replace("@STYLES@", url(styles))
    .replace("<!-- preloads -->", preloads.join("")),
);

// What is bundled goes into the bill of materials of a release, and its licenses into the page.
const bundled = outputs.flatMap(([, o]) => Object.keys(o.inputs).filter((file) => o.inputs[file].bytesInOutput > 0));
const directories = [...new Set(bundled.flatMap((file) => file.match(/^.*node_modules\/(@[^/]+\/)?[^/]+/)?.[0] ?? []))].sort();
const libraries = directories.map((directory) => {
  const { name, version } = JSON.parse(readFileSync(`${directory}/package.json`, "utf8"));
  const file = readdirSync(directory).find((name) => /^licen[cs]e/i.test(name));
  return { name, version, license: readFileSync(`${directory}/${file}`, "utf8") };
});
writeFileSync("../files/libraries.json", JSON.stringify(libraries, ["name", "version"]));
writeFileSync("../files/assets/licenses.txt", libraries.map((l) => `${l.name} ${l.version}\n\n${l.license}`).join("\n\n"));
