import { ApiError } from "./http";
import type { Obj, Resource } from "./types";
import { t } from "../text";

const of = (group: string, plural: string, kind: string, namespaced = true): Resource => ({
  group,
  version: "v1",
  plural,
  kind,
  namespaced,
});

/** The resources that have views of their own. These need not wait for discovery. */
export const known = {
  pods: of("", "pods", "Pod"),
  nodes: of("", "nodes", "Node", false),
  namespaces: of("", "namespaces", "Namespace", false),
  events: of("", "events", "Event"),
  services: of("", "services", "Service"),
  secrets: of("", "secrets", "Secret"),
  configMaps: of("", "configmaps", "ConfigMap"),
  claims: of("", "persistentvolumeclaims", "PersistentVolumeClaim"),
  volumes: of("", "persistentvolumes", "PersistentVolume", false),
  deployments: of("apps", "deployments", "Deployment"),
  statefulSets: of("apps", "statefulsets", "StatefulSet"),
  daemonSets: of("apps", "daemonsets", "DaemonSet"),
  replicaSets: of("apps", "replicasets", "ReplicaSet"),
  revisions: of("apps", "controllerrevisions", "ControllerRevision"),
  jobs: of("batch", "jobs", "Job"),
  cronJobs: of("batch", "cronjobs", "CronJob"),
  ingresses: of("networking.k8s.io", "ingresses", "Ingress"),
  slices: of("discovery.k8s.io", "endpointslices", "EndpointSlice"),
};

export const apiVersionOf = (r: Resource) => (r.group ? `${r.group}/${r.version}` : r.version);
export const groupOf = (apiVersion = "v1") => (apiVersion.includes("/") ? apiVersion.split("/")[0] : "");
export const findKind = (all: Resource[], apiVersion: string | undefined, kind: string) =>
  all.find((r) => r.kind === kind && r.group === groupOf(apiVersion));

/** Names come from links and from objects. One like "a/proxy" or ".." would send the user's token to another path. */
function segment(name: string): string {
  if (/^\.*$|\//.test(name)) throw new ApiError(400, t.errors.badName(name));
  return encodeURIComponent(name);
}

/** Returns the path of a collection, or with more names that of an object or its subresource. */
export function pathOf(r: Resource, namespace?: string, ...names: string[]): string {
  const version = r.group ? ["apis", r.group, r.version] : ["api", r.version];
  const scope = r.namespaced && namespace ? ["namespaces", namespace] : [];
  return "/" + [...version, ...scope, r.plural, ...names].map(segment).join("/");
}

export const objectPath = (r: Resource, o: Obj, ...subresource: string[]) =>
  pathOf(r, o.metadata.namespace, o.metadata.name, ...subresource);

export const keyOf = (namespace: string | undefined, name: string) => `${namespace ?? ""}/${name}`;
export const idOf = (o: Obj) => keyOf(o.metadata.namespace, o.metadata.name);

/** Returns the text of a LabelSelector. */
export function selectorText(selector: any): string {
  const operators: Record<string, (key: string, values: string[]) => string> = {
    In: (key, values) => `${key} in (${values})`,
    NotIn: (key, values) => `${key} notin (${values})`,
    Exists: (key) => key,
    DoesNotExist: (key) => `!${key}`,
  };
  return [
    ...Object.entries(selector?.matchLabels ?? {}).map(([key, value]) => `${key}=${value}`),
    ...(selector?.matchExpressions ?? []).map((e: any) => operators[e.operator](e.key, e.values)),
  ].join(",");
}
