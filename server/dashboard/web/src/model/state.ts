// How an object is doing, in a word.
import type { Obj, Reference } from "../api/types";
import { t } from "../text";
import { quantity, sum } from "./format";

export type Tone = "ok" | "warn" | "bad" | "idle";

export interface State {
  tone: Tone;
  label: string;
}

export const condition = (o: Obj, type: string) => o.status?.conditions?.find((c: any) => c.type === type);
export const holds = (o: Obj, type: string) => condition(o, type)?.status === "True";

export const hasEnded = (pod: Obj) => pod.status?.phase === "Succeeded" || pod.status?.phase === "Failed";

export interface Container {
  spec: any;
  status?: any;
  init: boolean;
}

export function containersOf(pod: Obj): Container[] {
  const join = (specs: any[] | undefined, statuses: any[] | undefined, init = false) =>
    (specs ?? []).map((spec) => ({ spec, status: statuses?.find((s) => s.name === spec.name), init }));
  return [
    ...join(pod.spec.initContainers, pod.status?.initContainerStatuses, true),
    ...join(pod.spec.containers, pod.status?.containerStatuses),
    ...join(pod.spec.ephemeralContainers, pod.status?.ephemeralContainerStatuses),
  ];
}

export const restartsOf = (pod: Obj) => sum(containersOf(pod), (c) => c.status?.restartCount ?? 0);

export function containerState({ status, init }: Container): State {
  const { running, terminated, waiting } = status?.state ?? {};
  if (running) return status.ready || init ? { tone: "ok", label: t.state.running } : { tone: "warn", label: t.state.notReady };
  if (terminated?.exitCode === 0) return { tone: "idle", label: t.state.completed };
  if (terminated) return { tone: "bad", label: terminated.reason === "OOMKilled" ? t.state.outOfMemory : t.state.crashed };
  const reason = waiting?.reason ?? "ContainerCreating";
  if (reason === "ContainerCreating" || reason === "PodInitializing") return { tone: "warn", label: t.state.starting };
  return {
    tone: "bad",
    label: reason === "CrashLoopBackOff" ? t.state.crashed : /Image/.test(reason) ? t.state.noImage : t.state.cannotStart,
  };
}

export function podState(pod: Obj): State {
  if (pod.metadata.deletionTimestamp) return { tone: "idle", label: t.state.stopping };
  if (pod.status?.phase === "Succeeded") return { tone: "idle", label: t.state.completed };
  if (pod.status?.phase === "Failed")
    return { tone: "bad", label: pod.status.reason === "Evicted" ? t.state.evicted : t.state.failed };
  if (holds(pod, "Ready")) return { tone: "ok", label: t.state.running };
  if (condition(pod, "PodScheduled")?.reason === "Unschedulable") return { tone: "bad", label: t.state.noNode };
  if (!pod.spec.nodeName) return { tone: "warn", label: t.state.pending };
  const broken = containersOf(pod)
    .map(containerState)
    .find((s) => s.tone === "bad");
  return broken ?? { tone: "warn", label: pod.status?.phase === "Running" ? t.state.notReady : t.state.starting };
}

export const pressures = ["MemoryPressure", "DiskPressure", "PIDPressure"] as const;

export function nodeState(node: Obj): State {
  if (!holds(node, "Ready")) return { tone: "bad", label: t.state.notReady };
  if (pressures.some((p) => holds(node, p))) return { tone: "warn", label: t.state.underPressure };
  return node.spec?.unschedulable ? { tone: "warn", label: t.state.cordoned } : { tone: "ok", label: t.state.ready };
}

export function readiness(ready: number, wanted: number): State {
  if (wanted === 0) return { tone: "idle", label: t.state.stopped };
  return { tone: ready >= wanted ? "ok" : ready > 0 ? "warn" : "bad", label: t.state.readyOf(ready, wanted) };
}

/** The old pods of an update that is stuck are all ready. */
function deploymentState({ spec, status }: Obj): State {
  const state = readiness(status?.readyReplicas ?? 0, spec.replicas);
  return state.tone === "ok" && status.replicas > (status.updatedReplicas ?? 0)
    ? { tone: "warn", label: t.state.updating }
    : state;
}

function jobState(job: Obj): State {
  if (holds(job, "Complete")) return { tone: "idle", label: t.state.completed };
  if (holds(job, "Failed")) return { tone: "bad", label: t.state.failed };
  return job.spec.suspend ? { tone: "idle", label: t.state.suspended } : { tone: "ok", label: t.state.running };
}

function volumeState(o: Obj): State {
  const phase = o.status?.phase ?? "Pending";
  return {
    tone: phase === "Bound" ? "ok" : phase === "Pending" ? "warn" : phase === "Lost" || phase === "Failed" ? "bad" : "idle",
    label: phase,
  };
}

/** Returns the state of an object of a built-in kind. For "", it goes by the usual conditions. */
export function stateOf(kind: string, o: Obj): State | undefined {
  switch (kind) {
    case "Pod":
      return podState(o);
    case "Node":
      return nodeState(o);
    case "Deployment":
      return deploymentState(o);
    case "StatefulSet":
    case "ReplicaSet":
      return readiness(o.status?.readyReplicas ?? 0, o.spec.replicas);
    case "DaemonSet":
      return readiness(o.status?.numberReady ?? 0, o.status?.desiredNumberScheduled ?? 0);
    case "Job":
      return jobState(o);
    case "CronJob":
      return { tone: "idle", label: o.spec.suspend ? t.state.suspended : t.state.scheduled };
    case "PersistentVolumeClaim":
    case "PersistentVolume":
      return volumeState(o);
  }
  if (!Array.isArray(o.status?.conditions) || !condition(o, "Ready")) return undefined;
  return holds(o, "Ready") ? { tone: "ok", label: t.state.ready } : { tone: "warn", label: t.state.notReady };
}

/** Returns what controls an object. For the pods of a Deployment, it skips the ReplicaSet, whose name tells. */
export function ownerOf(o: Obj): Reference | undefined {
  const owner = o.metadata.ownerReferences?.find((r) => r.controller);
  if (!owner || owner.kind === "Node") return undefined;
  const { namespace, labels } = o.metadata;
  const suffix = `-${labels?.["pod-template-hash"]}`;
  const ofDeployment = owner.kind === "ReplicaSet" && owner.name.endsWith(suffix);
  return ofDeployment
    ? { ...owner, namespace, kind: "Deployment", name: owner.name.slice(0, -suffix.length) }
    : { ...owner, namespace };
}

/** Returns the CPU or memory that the scheduler reserves for a pod. */
export function requested(pod: Obj, resource: "cpu" | "memory"): number {
  const of = (c: any) => quantity(c.resources?.requests?.[resource]);
  let [sidecars, peak] = [0, 0];
  for (const c of pod.spec.initContainers ?? []) {
    peak = Math.max(peak, sidecars + of(c));
    if (c.restartPolicy === "Always") sidecars += of(c);
  }
  return (of(pod.spec) || Math.max(peak, sidecars + sum(pod.spec.containers, of))) + quantity(pod.spec.overhead?.[resource]);
}

export const eventTime = (e: Obj): string =>
  e.series?.lastObservedTime ?? e.lastTimestamp ?? e.eventTime ?? e.metadata.creationTimestamp;

export const newestFirst = (events: Obj[]) =>
  events
    .map((e) => ({ e, at: Date.parse(eventTime(e)) }))
    .sort((a, b) => b.at - a.at)
    .map(({ e }) => e);
