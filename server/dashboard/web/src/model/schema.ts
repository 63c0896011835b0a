// Finds the part of an OpenAPI v3 schema that describes a place in a YAML text.

export interface Schema {
  type?: string;
  description?: string;
  properties?: Record<string, Schema>;
  additionalProperties?: Schema | boolean;
  items?: Schema;
  required?: string[];
  enum?: unknown[];
  $ref?: string;
  allOf?: Schema[];
  "x-kubernetes-group-version-kind"?: { group: string; version: string; kind: string }[];
}

/** The schemas of one API group version, by name. */
export type Schemas = Record<string, Schema>;

const lineStart = /^( *(?:- +)*)(?:["']?([\w./-]+)["']?:(?: |$))?/;

/** Returns the keys above the last line, and that line's own. It goes by indentation, because the text is being typed. */
export function placeOf(lines: string[]): { parents: string[]; key?: string } {
  const [, lead, key] = lines.at(-1)!.match(lineStart)!;
  const parents: string[] = [];
  for (let i = lines.length - 2, indent = lead.length; i >= 0 && indent > 0; i--) {
    const [, lead, key] = lines[i].match(lineStart)!;
    if (!key || lead.length >= indent) continue;
    parents.unshift(key);
    indent = lead.length;
  }
  return { parents, key };
}

/** Follows a reference. The description of a field says more than that of its type. */
export function resolve(schemas: Schemas, schema: Schema): Schema {
  const target = schemas[(schema.$ref ?? schema.allOf?.[0]?.$ref)?.split("/").pop() ?? ""];
  return target ? { ...target, description: schema.description ?? target.description } : schema;
}

/** Returns the schema of a list's items, or the schema itself if it is not that of a list. */
export const itemOf = (schemas: Schemas, schema: Schema) => (schema.items ? resolve(schemas, schema.items) : schema);

export function schemaAt(schemas: Schemas, kind: string, keys: string[]): Schema | undefined {
  let schema = Object.values(schemas).find((s) => s["x-kubernetes-group-version-kind"]?.some((k) => k.kind === kind));
  for (const key of keys) {
    if (!schema) break;
    const { properties = {}, additionalProperties: others } = itemOf(schemas, schema);
    const next = Object.hasOwn(properties, key) ? properties[key] : typeof others === "object" ? others : undefined;
    schema = next && resolve(schemas, next);
  }
  return schema;
}
