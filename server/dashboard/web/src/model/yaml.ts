import { LineCounter, parseAllDocuments, type ScalarTag, stringify } from "yaml";
import { t } from "../text";

/** Quotes words like "yes", so that kubectl would read the text in the same way. */
export const toYAML = (value: unknown) => stringify(value, { compat: "yaml-1.1", lineWidth: 0, aliasDuplicateObjects: false });

/** Manifests write the modes of files like 0644, which YAML 1.2 would take for a decimal number. */
const octal: ScalarTag = { tag: "tag:yaml.org,2002:int", default: true, test: /^0[0-7]+$/, resolve: (text) => parseInt(text, 8) };

/** Returns the objects in a text. Its errors say where the mistake is. */
export function fromYAML(text: string): any[] {
  const lineCounter = new LineCounter();
  const documents = parseAllDocuments(text, {
    lineCounter,
    prettyErrors: false,
    merge: true,
    customTags: (tags) => [octal, ...tags],
  });
  const [error] = documents.flatMap((d) => d.errors);
  if (error) throw new Error(t.editor.syntax(lineCounter.linePos(error.pos[0]).line, error.message));
  const objects = documents.map((d) => d.toJS()).filter((o) => o !== null);
  if (objects.some((o) => o.services && !o.apiVersion)) throw new Error(t.compose.misplaced);
  if (
    objects.length === 0 ||
    !objects.every((o) => [o.apiVersion, o.kind, o.metadata?.name].every((v) => typeof v === "string"))
  ) {
    throw new Error(t.editor.incomplete);
  }
  return objects;
}
