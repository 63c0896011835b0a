// What the buttons do. Each does the same as the kubectl command of that name.
import { now } from "../settings";
import { json, patch, request } from "./client";
import { known, objectPath, pathOf } from "./resources";
import type { Obj, Resource } from "./types";

const manager = "?fieldManager=skiff-dashboard";

export const change = (r: Resource, o: Obj, spec: object) => patch(objectPath(r, o) + manager, { spec });

export const scale = (r: Resource, o: Obj, replicas: number) =>
  patch(objectPath(r, o, "scale") + manager, { spec: { replicas } });

export function restart(r: Resource, o: Obj) {
  const annotations = { "kubectl.kubernetes.io/restartedAt": new Date(now()).toISOString() };
  return change(r, o, { template: { metadata: { annotations } } });
}

export const rollBack = (r: Resource, o: Obj, template: object) =>
  patch(objectPath(r, o) + manager, [{ op: "replace", path: "/spec/template", value: template }], "json-patch");

/** Deletes the object that the user has seen, not another one that has got its name since. */
export const remove = (r: Resource, o: Obj) =>
  request(objectPath(r, o), {
    method: "DELETE",
    body: { propagationPolicy: "Background", preconditions: { uid: o.metadata.uid } },
  });

export function runNow(cronJob: Obj) {
  const { name, namespace, uid } = cronJob.metadata;
  const template = cronJob.spec.jobTemplate;
  const metadata = {
    generateName: `${name}-manual-`,
    labels: template.metadata?.labels,
    annotations: { ...template.metadata?.annotations, "cronjob.kubernetes.io/instantiate": "manual" },
    ownerReferences: [{ apiVersion: "batch/v1", kind: "CronJob", name, uid, controller: true }],
  };
  return json(pathOf(known.jobs, namespace) + manager, {
    body: { apiVersion: "batch/v1", kind: "Job", metadata, spec: template.spec },
  });
}
