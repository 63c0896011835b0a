// What is wrong and why, in plain words.
import { idOf, keyOf } from "../api/resources";
import type { Obj, Reference } from "../api/types";
import { t } from "../text";
import { condition, type Container, containersOf, containerState, holds, newestFirst, ownerOf, pressures } from "./state";
import { isEphemeral } from "./volumes";

export interface Finding {
  tone: "bad" | "warn";
  what: string;
  advice: string;
  /** What the cluster itself says. */
  detail?: string;
  /** Whether the logs tell more. */
  logs?: boolean;
}

export interface Problem extends Finding {
  about: Reference;
  /** How many pods have it. */
  pods?: number;
}

/** How long, in milliseconds, something may take before it is a problem. */
const patience = 60_000;
const overdue = (time: string | undefined, now: number, limit = patience) => !!time && now - Date.parse(time) > limit;

function diagnoseContainer(c: Container, now: number): Finding | undefined {
  const { name, image, resources } = c.spec;
  const { waiting, terminated } = c.status?.state ?? {};
  const broken = containerState(c).tone === "bad";
  const last = terminated ?? c.status?.lastState?.terminated;
  // Between two crashes, a container runs for a moment.
  const recent = last && last.exitCode !== 0 && c.status.restartCount > 1 && !overdue(last.finishedAt, now);
  if (!broken && !recent) return undefined;
  if (/Image/.test(waiting?.reason)) return { tone: "bad", ...t.problems.image(image), detail: waiting.message };
  if (broken && waiting && waiting.reason !== "CrashLoopBackOff")
    return { tone: "bad", ...t.problems.cannotStart(name), detail: waiting.message };
  if (last?.reason === "OOMKilled") return { tone: "bad", ...t.problems.outOfMemory(name, resources?.limits?.memory) };
  if (last?.reason === "StartError") return { tone: "bad", ...t.problems.cannotStart(name), detail: last.message };
  return { tone: "bad", ...t.problems.crashes(name, last?.exitCode ?? 1), detail: last?.message, logs: true };
}

/** warning is the latest one about the pod. */
export function diagnosePod(pod: Obj, warning: string | undefined, now: number): Finding | undefined {
  const { deletionTimestamp, creationTimestamp, finalizers } = pod.metadata;
  const { phase, reason, message } = pod.status ?? {};
  if (deletionTimestamp)
    return overdue(deletionTimestamp, now) ? { tone: "warn", ...t.problems.stuck, detail: finalizers?.join(", ") } : undefined;
  if (phase === "Succeeded") return undefined;
  if (reason === "Evicted") return { tone: "warn", ...t.problems.evicted, detail: message };
  if (phase === "Failed") return { tone: "bad", ...t.problems.podFailed, detail: message, logs: true };
  const scheduled = condition(pod, "PodScheduled");
  if (scheduled?.reason === "Unschedulable")
    return { tone: "bad", ...unschedulable(scheduled.message ?? ""), detail: scheduled.message };
  const found = containersOf(pod)
    .map((c) => diagnoseContainer(c, now))
    .find(Boolean);
  if (found || holds(pod, "Ready") || !overdue(condition(pod, "Ready")?.lastTransitionTime ?? creationTimestamp, now))
    return found;
  if (phase === "Running") return { tone: "warn", ...t.problems.notReady, detail: warning, logs: true };
  return { tone: "warn", ...t.problems.slowStart, detail: warning };
}

function unschedulable(message: string) {
  const lacking = message.match(/Insufficient ([\w./-]*\w)/)?.[1];
  if (lacking) return t.problems.noRoom(lacking === "cpu" ? "CPU" : lacking);
  return /persistentvolume|volume node affinity/i.test(message) ? t.problems.noVolume : t.problems.noNode;
}

export function diagnoseNode(node: Obj): Finding | undefined {
  const ready = condition(node, "Ready");
  if (ready?.status === "False") return { tone: "bad", ...t.problems.nodeNotReady, detail: ready.message };
  if (ready?.status !== "True") return { tone: "bad", ...t.problems.nodeSilent };
  const pressure = pressures.find((p) => holds(node, p));
  return pressure && { tone: "warn", ...t.problems[pressure] };
}

function diagnoseDeployment(deployment: Obj): Finding | undefined {
  if (holds(deployment, "ReplicaFailure"))
    return { tone: "bad", ...t.problems.noPods, detail: condition(deployment, "ReplicaFailure").message };
  return condition(deployment, "Progressing")?.reason === "ProgressDeadlineExceeded"
    ? { tone: "warn", ...t.problems.stalled }
    : undefined;
}

function diagnoseClaim(claim: Obj, warning: string | undefined): Finding | undefined {
  // The application works until its pod is restarted, which can be months later.
  const { deletionTimestamp, finalizers } = claim.metadata;
  if (deletionTimestamp && finalizers?.includes("kubernetes.io/pvc-protection") && claim.spec.volumeName && !isEphemeral(claim))
    return { tone: "bad", ...t.problems.claimDeleted(claim.spec.volumeName) };
  if (claim.status?.phase === "Lost") return { tone: "bad", ...t.problems.claimLost };
  // Without a warning, it only waits for its first pod.
  return claim.status?.phase === "Pending" && warning ? { tone: "warn", ...t.problems.claimPending, detail: warning } : undefined;
}

function diagnoseUpgrade({ status }: Obj): Finding | undefined {
  if (status?.phase === "Failed") return { tone: "bad", ...t.problems.upgradeFailed, detail: status.message };
  return status?.phase === "Blocked" ? { tone: "warn", ...t.problems.upgradeBlocked, detail: status.message } : undefined;
}

/** Returns the problem of one object. */
export function diagnose(kind: string, o: Obj, warning: string | undefined, now: number): Finding | undefined {
  switch (kind) {
    case "Pod":
      return diagnosePod(o, warning, now);
    case "Node":
      return diagnoseNode(o);
    case "Deployment":
      return diagnoseDeployment(o);
    case "PersistentVolumeClaim":
      return diagnoseClaim(o, warning);
    case "StatefulSet":
      return (o.status?.replicas ?? 0) < o.spec.replicas && warning
        ? { tone: "bad", ...t.problems.noPods, detail: warning }
        : undefined;
    case "DaemonSet":
      return o.status?.currentNumberScheduled < o.status?.desiredNumberScheduled && warning
        ? { tone: "bad", ...t.problems.noPods, detail: warning }
        : undefined;
    case "Job":
      return holds(o, "Failed")
        ? { tone: "bad", ...t.problems.jobFailed, detail: condition(o, "Failed").message, logs: true }
        : undefined;
    case "HelmChart":
      return holds(o, "Failed") ? { tone: "bad", ...t.problems.chartFailed, detail: condition(o, "Failed").message } : undefined;
    case "Upgrade":
      return diagnoseUpgrade(o);
    case "Service":
      const waits = o.spec.type === "LoadBalancer" && !o.status?.loadBalancer?.ingress?.length;
      return waits && overdue(o.metadata.creationTimestamp, now)
        ? { tone: "warn", ...t.problems.noAddress, detail: warning }
        : undefined;
  }
}

/** Returns the latest warning for each UID. */
export function warningsOf(events: Obj[]): Map<string | undefined, string> {
  return new Map(
    newestFirst(events.filter((e) => e.type === "Warning"))
      .reverse()
      .map((e) => [e.involvedObject.uid, e.message]),
  );
}

/** Returns the problems of objects by kind, the worst first. The pods of a workload with the same one count once. */
export function problemsOf(objects: [apiVersion: string, kind: string, items: Obj[]][], events: Obj[], now: number): Problem[] {
  const warnings = warningsOf(events);
  const problems = new Map<string, Problem>();
  for (const [apiVersion, kind, items] of objects) {
    for (const o of kind === "Job" ? latestJobs(items) : items) {
      const owner = kind === "Pod" ? ownerOf(o) : undefined;
      if (owner && o.status?.phase === "Failed") continue; // its owner replaces it, or fails itself
      const finding = diagnose(kind, o, warnings.get(o.metadata.uid), now);
      if (!finding) continue;
      const about = owner ?? { apiVersion, kind, name: o.metadata.name, namespace: o.metadata.namespace };
      const key = [about.kind, about.namespace, about.name, finding.what].join("/");
      problems.set(key, { ...finding, about, pods: owner && (problems.get(key)?.pods ?? 0) + 1 });
    }
  }
  return [...problems.values()].sort((a, b) => Number(b.tone === "bad") - Number(a.tone === "bad"));
}

/** Returns a problem for each service that an Ingress names, and that does not exist. */
export function brokenIngresses(ingresses: Obj[], services: Obj[]): Problem[] {
  const existing = new Set(services.map(idOf));
  return ingresses.flatMap(({ spec, metadata: { name, namespace } }) => {
    const backends = [
      spec.defaultBackend,
      ...(spec.rules ?? []).flatMap((r: any) => r.http?.paths ?? []).map((p: any) => p.backend),
    ];
    const missing = [...new Set<string>(backends.flatMap((b) => b?.service?.name ?? []))].filter(
      (s) => !existing.has(keyOf(namespace, s)),
    );
    const about = { apiVersion: "networking.k8s.io/v1", kind: "Ingress", name, namespace };
    return missing.map((service): Problem => ({ tone: "warn", ...t.problems.noService(service), about }));
  });
}

/** Finds the ConfigMap in which the leader lists the problems of manifests and their copies. */
export const manifestQuery = { namespace: "kube-system", fieldSelector: "metadata.name=skiff-manifest-problems" };

/** Anybody who may write the ConfigMap can put something else there. */
function problemsIn(json: string): { what: string; detail?: string; do: string }[] {
  try {
    return JSON.parse(json).filter((p: any) => [p.what, p.do, p.detail ?? ""].every((text) => typeof text === "string"));
  } catch {
    return [];
  }
}

/** Names of servers keep their case. */
const sentence = (text: string) =>
  text.replaceAll("`", "").replace(/^(the|on|correct|mount|make|upgrade|it) /, (word) => word[0].toUpperCase() + word.slice(1)) +
  ".";

export function brokenManifests(configMaps: Obj[]): Problem[] {
  return configMaps.flatMap(({ data, metadata: { name, namespace } }) =>
    problemsIn(data?.["problems.json"]).map(({ what, detail, do: advice }): Problem => ({
      tone: detail ? "bad" : "warn",
      what: sentence(what),
      advice: sentence(advice),
      detail,
      about: { apiVersion: "v1", kind: "ConfigMap", name, namespace },
    })),
  );
}

/** Drops the jobs of a CronJob that have been followed by another. */
function latestJobs(jobs: Obj[]): Obj[] {
  const byAge = [...jobs].sort((a, b) => Date.parse(a.metadata.creationTimestamp!) - Date.parse(b.metadata.creationTimestamp!));
  return [
    ...new Map(
      byAge.map((job) => [ownerOf(job) ? keyOf(job.metadata.namespace, `/${ownerOf(job)!.name}`) : idOf(job), job]),
    ).values(),
  ];
}
