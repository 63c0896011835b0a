// CodeMirror with just what YAML needs, and completion from the API's schemas.
import { autocompletion, type CompletionContext } from "@codemirror/autocomplete";
import { defaultKeymap, history, historyKeymap } from "@codemirror/commands";
import { HighlightStyle, LRLanguage, syntaxHighlighting } from "@codemirror/language";
import { EditorState } from "@codemirror/state";
import { EditorView, keymap, lineNumbers } from "@codemirror/view";
import { tags } from "@lezer/highlight";
import { parser } from "@lezer/yaml";
import { json } from "../api/client";
import { itemOf, placeOf, resolve, type Schemas, schemaAt } from "../model/schema";
import { nonce } from "../settings";

const documents = new Map<string, Promise<Schemas>>();

/** Returns no schemas if there are none, because one can edit without help. */
function schemasOf(apiVersion: string): Promise<Schemas> {
  if (!documents.has(apiVersion)) {
    const path = `/openapi/v3/${apiVersion.includes("/") ? "apis" : "api"}/${apiVersion}`;
    documents.set(
      apiVersion,
      json(path).then(
        (d) => d.components?.schemas ?? {},
        () => ({}),
      ),
    );
  }
  return documents.get(apiVersion)!;
}

/** Describes the line at a position: the keys that lead to it, and the schemas of its object and its field. */
export async function describe(state: EditorState, position: number) {
  const line = state.doc.lineAt(position);
  const before = state
    .sliceDoc(0, line.to)
    .split(/^---.*\n/m)
    .at(-1)!;
  const whole = before + state.sliceDoc(line.to).split(/^---/m)[0];
  const apiVersion = whole.match(/^apiVersion: *["']?((?:\w[\w.-]*\/)?v\w+)/m)?.[1];
  const kind = whole.match(/^kind: *["']?(\w+)/m)?.[1] ?? "";
  const schemas = apiVersion ? await schemasOf(apiVersion) : {};
  const { parents, key } = placeOf(before.split("\n"));
  const path = key ? [...parents, key] : parents;
  const parent = schemaAt(schemas, kind, parents);
  return { schemas, path, key, parent: parent && itemOf(schemas, parent), field: schemaAt(schemas, kind, path) };
}

async function complete(context: CompletionContext) {
  const word = context.matchBefore(/\w*/)!;
  if (!word.text && !context.explicit) return null;
  const { schemas, key, parent, field } = await describe(context.state, context.pos);
  const values = (field?.enum ?? (field?.type === "boolean" ? [true, false] : [])).map((value) => ({ label: String(value) }));
  const names = Object.entries(parent?.properties ?? {}).map(([label, s]) => ({
    label,
    apply: `${label}: `,
    detail: resolve(schemas, s).type,
  }));
  return { from: word.from, options: key ? values : names, validFor: /^\w*$/ };
}

const colors = HighlightStyle.define([
  { tag: tags.propertyName, color: "var(--accent)" },
  { tag: tags.string, color: "var(--ok)" },
  { tag: tags.comment, color: "var(--muted)" },
]);

/** Tab is not bound, so that it leaves the editor. */
export function createEditor(
  parent: HTMLElement,
  doc: string,
  label: string,
  readOnly: boolean,
  changed: (state: EditorState, edited: boolean) => void,
) {
  const extensions = [
    EditorView.cspNonce.of(nonce),
    EditorView.contentAttributes.of({ "aria-label": label, tabindex: "0" }),
    EditorView.lineWrapping,
    EditorView.updateListener.of((u) => (u.docChanged || u.selectionSet) && changed(u.state, u.docChanged)),
    EditorState.readOnly.of(readOnly),
    LRLanguage.define({ parser }),
    syntaxHighlighting(colors),
    lineNumbers(),
    history(),
    autocompletion({ override: [complete], icons: false }),
    keymap.of([...defaultKeymap, ...historyKeymap]),
  ];
  return new EditorView({ parent, doc, extensions });
}
