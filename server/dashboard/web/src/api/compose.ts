// A pasted Compose file. The server only converts it; its objects are written from here, so with the user's rights.
import { diff } from "../model/diff";
import { pastedMark } from "../model/source";
import { t } from "../text";
import { json, request } from "./client";
import { discover } from "./discovery";
import { type Plan, shown, unlessMissing, write } from "./edit";
import { base64url, fromBase64 } from "./http";
import { findKind, known, objectPath, pathOf } from "./resources";
import type { Obj, Resource } from "./types";

/** The contents of compose.yaml, .env and the files that they name. */
export type Files = Record<string, string>;

/** The Secret that has the files of the application in its namespace, and the names of its objects. */
export const recordName = "skiff-compose";

interface Entry {
  apiVersion: string;
  kind: string;
  name: string;
}

const type = "application/apply-patch+yaml";
const holdsData = (kind: string) => ["Namespace", "PersistentVolumeClaim", "PersistentVolume"].includes(kind);
const recordPath = (namespace: string) => pathOf(known.secrets, namespace, recordName);
const pathFor = (r: Resource, o: Obj) => objectPath({ ...r, version: o.apiVersion!.split("/").pop()! }, o);

/** Returns undefined if the namespace has no pasted application. */
export async function load(namespace: string): Promise<{ files: Files; objects: Entry[] } | undefined> {
  const secret = await json(recordPath(namespace)).catch(unlessMissing);
  return secret && JSON.parse(new TextDecoder().decode(fromBase64(secret.data.application)));
}

function save(namespace: string, files: Files, objects: Entry[], dryRun = false) {
  const text = base64url(JSON.stringify({ files, objects })).replaceAll("-", "+").replaceAll("_", "/");
  const data = { application: text.padEnd(Math.ceil(text.length / 4) * 4, "=") };
  const secret = { apiVersion: "v1", kind: "Secret", metadata: { name: recordName, namespace }, data };
  return write(recordPath(namespace), secret, type, dryRun, true);
}

/** Returns those of the objects that may be deleted. Others can write the record, so it decides nothing by itself. */
async function prunable(namespace: string, entries: Entry[], resources: Resource[]) {
  const found: [string, Obj][] = [];
  for (const { apiVersion, kind, name } of entries) {
    const resource = findKind(resources, apiVersion, kind);
    if (!resource?.namespaced || holdsData(kind)) continue;
    const path = pathOf(resource, namespace, name);
    const live = await json<Obj>(path).catch(unlessMissing);
    const annotations = live?.metadata.annotations;
    if (live && annotations?.[pastedMark] && (annotations["skiff/prune"] ?? "true") === "true") found.push([path, live]);
  }
  return found;
}

async function prune(objects: [string, Obj][]) {
  for (const [path, { metadata }] of objects) {
    const body = { propagationPolicy: "Background", preconditions: { uid: metadata.uid } };
    await request(path, { method: "DELETE", body }).catch(unlessMissing);
  }
}

/** Plans to create or change the application in a namespace. */
export async function planCompose(namespace: string, files: Files): Promise<Plan> {
  const { objects, warnings } = await json<{ objects: Obj[]; warnings: string[] }>("/skiff/v1/compose", {
    body: { namespace, files },
  });
  const [resources, before] = await Promise.all([discover(), load(namespace)]);
  const plan: Plan = { changes: [], warnings, apply };
  const writes: [string, Obj][] = [];
  for (const o of objects) {
    const resource = findKind(resources, o.apiVersion, o.kind!);
    if (!resource) throw new Error(t.editor.unknownKind(o.kind!, o.apiVersion!));
    const path = pathFor(resource, o);
    const live = await json<Obj>(path).catch(unlessMissing);
    if (live && o.kind === "PersistentVolumeClaim") continue;
    if (o.kind !== "Namespace") {
      if (live && !live.metadata.annotations?.[pastedMark]) throw new Error(t.compose.taken(o.kind!, o.metadata.name));
      if (!holdsData(o.kind!)) o.metadata.annotations = { ...o.metadata.annotations, [pastedMark]: "true" };
    }
    // The server cannot try out an object whose namespace is only created with it.
    const tried = await write(path, o, type, true, true).catch(unlessMissing);
    const lines = diff(shown(live), shown(tried?.result ?? o));
    if (lines.length > 0) plan.changes.push({ title: `${o.kind} ${o.metadata.name}`, lines });
    plan.warnings.push(...(tried?.warnings ?? []));
    writes.push([path, o]);
  }
  const entries = objects.map((o) => ({ apiVersion: o.apiVersion!, kind: o.kind!, name: o.metadata.name }));
  const dropped = (before?.objects ?? []).filter((b) => !entries.some((e) => e.kind === b.kind && e.name === b.name));
  const doomed = await prunable(namespace, dropped, resources);
  plan.changes.push(...doomed.map(([, o]) => ({ title: `${o.kind} ${o.metadata.name}`, lines: diff(shown(o), "") })));
  plan.warnings.push(...dropped.filter((e) => e.kind === "PersistentVolumeClaim").map((e) => t.compose.kept(e.name)));
  await save(namespace, files, entries, true).catch(unlessMissing);
  async function apply() {
    for (const [path, o] of writes.filter(([, o]) => o.kind === "Namespace")) await write(path, o, type, false, true);
    // Whatever is written is in the record first, so that an interruption leaves nothing behind.
    await save(namespace, files, [...entries, ...dropped]);
    for (const [path, o] of writes.filter(([, o]) => o.kind !== "Namespace")) await write(path, o, type, false, true);
    await prune(doomed);
    await save(namespace, files, entries);
  }
  return plan;
}

/** Deletes the application's objects and files, but not its volumes or its namespace. */
export async function remove(namespace: string) {
  await prune(await prunable(namespace, (await load(namespace))?.objects ?? [], await discover()));
  await request(recordPath(namespace), { method: "DELETE" });
}
