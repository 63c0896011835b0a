// Turns a text into changes that the server has tried out, so that the user sees what will happen.
import { diff, type DiffLine } from "../model/diff";
import { editable, merge, mergePatch } from "../model/merge";
import { fromYAML, toYAML } from "../model/yaml";
import { t } from "../text";
import { json, request } from "./client";
import { discover } from "./discovery";
import { codeOf } from "./http";
import { findKind, objectPath } from "./resources";
import type { Obj, Resource } from "./types";

export interface Plan {
  changes: { title: string; lines: DiffLine[] }[];
  warnings: string[];
  /** Whether others have changed the object since the edit began, and the fields that both have changed. */
  merged?: boolean;
  conflicts?: string[];
  apply(): Promise<unknown>;
}

/** With force, a server-side apply takes fields from their other managers. */
export async function write(path: string, body: unknown, contentType: string, dryRun: boolean, force = false) {
  const query = `?fieldManager=skiff-dashboard&fieldValidation=Strict${dryRun ? "&dryRun=All" : ""}${force ? "&force=true" : ""}`;
  const response = await request(path + query, { method: "PATCH", body, contentType });
  const warnings = [...(response.headers.get("Warning") ?? "").matchAll(/299 - "((?:[^"\\]|\\.)*)"/g)];
  return { result: await response.json(), warnings: warnings.map(([, text]) => text.replace(/\\(.)/g, "$1")) };
}

export const shown = (o: Obj | undefined) => (o ? toYAML(editable(o)) : "");
export const unlessMissing = (error: unknown) => (codeOf(error) === 404 ? undefined : Promise.reject(error));

/** Plans the edit of an object. base is what the text began with. */
export async function planEdit(resource: Resource, base: Obj, text: string): Promise<Plan> {
  const [mine, ...more] = fromYAML(text);
  const identity = (o: Obj) => [o.apiVersion, o.kind, o.metadata.namespace, o.metadata.name].join();
  if (more.length > 0 || identity(mine) !== identity(base)) throw new Error(t.editor.renamed);
  const path = objectPath(resource, base);
  const live = await json<Obj>(path).catch(unlessMissing);
  if (!live) throw new Error(t.editor.deleted);
  const conflicts: string[] = [];
  const body = mergePatch(editable(live), merge(editable(base), editable(mine), editable(live), conflicts));
  const type = "application/merge-patch+json";
  const { result, warnings } = await write(path, body, type, true);
  // The server refuses the patch if the object is no longer the one that it was made for.
  const guarded = { ...body, metadata: { ...body.metadata, resourceVersion: live.metadata.resourceVersion } };
  return {
    changes: [{ title: `${base.kind} ${base.metadata.name}`, lines: diff(shown(live), shown(result)) }],
    warnings,
    merged: shown(live) !== shown(base),
    conflicts,
    apply: () => write(path, guarded, type, false),
  };
}

/** Plans to create or update the objects in a text, by server-side apply. */
export async function planCreate(text: string, namespace: string): Promise<Plan> {
  const objects = fromYAML(text);
  const resources = await discover();
  const type = "application/apply-patch+yaml";
  const plan: Plan = { changes: [], warnings: [], apply };
  const writes: [string, Obj][] = [];
  for (const o of objects) {
    const resource = findKind(resources, o.apiVersion, o.kind);
    if (!resource) throw new Error(t.editor.unknownKind(o.kind, o.apiVersion));
    if (resource.namespaced) o.metadata.namespace ??= namespace;
    const path = objectPath({ ...resource, version: o.apiVersion.split("/").pop() }, o);
    const live = await json<Obj>(path).catch(unlessMissing);
    // The server cannot try out an object whose namespace is only created with it.
    const inNew = objects.some((n) => n.kind === "Namespace" && n.metadata.name === o.metadata.namespace);
    const tried = await write(path, o, type, true).catch((error) => (inNew ? unlessMissing(error) : Promise.reject(error)));
    plan.changes.push({ title: `${o.kind} ${o.metadata.name}`, lines: diff(shown(live), shown(tried?.result ?? o)) });
    plan.warnings.push(...(tried?.warnings ?? []));
    writes[o.kind === "Namespace" ? "unshift" : "push"]([path, o]);
  }
  async function apply() {
    for (const [path, o] of writes) await write(path, o, type, false);
  }
  return plan;
}
