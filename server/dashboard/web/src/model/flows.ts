// The way of a request and of the data, as columns of boxes.
import { idOf, keyOf } from "../api/resources";
import type { Obj, Reference } from "../api/types";
import { t } from "../text";
import { bytes, groupBy, quantity } from "./format";
import { hasEnded, holds, podState, stateOf, type Tone } from "./state";

export interface Box {
  kind: string;
  title: string;
  note?: string;
  tone: Tone;
  /** Whether something should be here, and is not. */
  missing?: boolean;
  link?: Reference;
}

export interface Flow {
  id: string;
  columns: Box[][];
}

const maxBoxes = 4;

/** Keeps a column short, and what is wrong in it visible. */
function shorten(boxes: Box[]): Box[] {
  if (boxes.length <= maxBoxes) return boxes;
  const shown = [...boxes].sort((a, b) => Number(a.tone === "ok") - Number(b.tone === "ok")).slice(0, maxBoxes - 1);
  return [...shown, { kind: "", title: t.common.andMore(boxes.length - shown.length), tone: "idle" }];
}

const linkTo = (apiVersion: string, kind: string, { metadata }: Obj) => ({
  apiVersion,
  kind,
  name: metadata.name,
  namespace: metadata.namespace,
});

interface Entry extends Box {
  service: string;
}

function ingressEntries(ingress: Obj): Entry[] {
  const { rules = [], defaultBackend, tls = [] } = ingress.spec;
  const paths = rules.flatMap((r: any) => (r.http?.paths ?? []).map((p: any) => ({ ...p, host: r.host })));
  return [...paths, { backend: defaultBackend }]
    .filter((p) => p.backend?.service)
    .map(({ host, path = "", backend }) => ({
      service: keyOf(ingress.metadata.namespace, backend.service.name),
      kind: "Ingress",
      title: (host ?? "*") + (path === "/" ? "" : path),
      note: `${ingress.metadata.name} · ${tls.some((c: any) => !c.hosts || c.hosts.includes(host)) ? "HTTPS" : "HTTP"}`,
      tone: "ok",
      link: linkTo("networking.k8s.io/v1", "Ingress", ingress),
    }));
}

function routeEntries(route: Obj): Entry[] {
  const accepted = route.status?.parents?.some((p: any) =>
    p.conditions?.some((c: any) => c.type === "Accepted" && c.status === "True"),
  );
  return (route.spec.rules ?? []).flatMap((rule: any) =>
    (rule.backendRefs ?? [])
      .filter((b: any) => (b.kind ?? "Service") === "Service")
      .map((backend: any) => ({
        service: keyOf(backend.namespace ?? route.metadata.namespace, backend.name),
        kind: "HTTPRoute",
        title: (route.spec.hostnames?.[0] ?? "*") + (rule.matches?.[0]?.path?.value ?? "").replace(/^\/$/, ""),
        note: accepted ? route.metadata.name : t.flows.notAccepted,
        tone: accepted ? "ok" : "warn",
        link: linkTo(route.apiVersion, "HTTPRoute", route),
      })),
  );
}

function ownEntries({ spec, status }: Obj): Box[] {
  const ports = (field: string) => (spec.ports ?? []).map((p: any) => p[field]).join(", ");
  if (spec.type === "NodePort")
    return [{ kind: "NodePort", title: t.flows.port(ports("nodePort")), note: t.flows.everyNode, tone: "ok" }];
  if (spec.type !== "LoadBalancer") return [];
  const addresses = (status?.loadBalancer?.ingress ?? []).map((i: any) => i.ip ?? i.hostname).join(", ");
  return [
    {
      kind: "LoadBalancer",
      title: addresses || t.flows.noAddress,
      note: t.flows.port(ports("port")),
      tone: addresses ? "ok" : "warn",
      missing: !addresses,
    },
  ];
}

function backends(service: Obj, slices: Obj[] = []): Box[] {
  if (service.spec.type === "ExternalName") return [{ kind: "DNS", title: service.spec.externalName, tone: "idle" }];
  // With two families, each pod is in two slices.
  const endpoints = new Map<string, any>(
    slices.flatMap((s) => s.endpoints ?? []).map((e) => [e.targetRef?.name ?? e.addresses[0], e]),
  );
  if (endpoints.size === 0) {
    const selector = Object.entries(service.spec.selector ?? {})
      .map((label) => label.join("="))
      .join(", ");
    return [{ kind: "Pod", title: t.flows.noPods, note: selector && t.flows.noneWith(selector), tone: "bad", missing: true }];
  }
  return [...endpoints]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([title, e]) => ({
      kind: e.targetRef?.kind ?? t.flows.address,
      title,
      note:
        e.conditions?.ready === false
          ? t.state.notReady
          : [e.targetRef && e.addresses[0], e.nodeName].filter(Boolean).join(" · "),
      tone: e.conditions?.ready === false ? "bad" : "ok",
      link: e.targetRef,
    }));
}

/** Returns ingress → service → pods for each service. Those that can be reached from outside are first. */
export function requestFlows(
  ingresses: Obj[],
  routes: Obj[],
  services: Obj[],
  slices: Obj[] | undefined,
  namespace: string,
): Flow[] {
  const entries = groupBy([...ingresses.flatMap(ingressEntries), ...routes.flatMap(routeEntries)], (e) => e.service);
  const slicesOf = groupBy(slices ?? [], (s) =>
    keyOf(s.metadata.namespace, s.metadata.labels?.["kubernetes.io/service-name"] ?? ""),
  );
  const flows = services.map((service) => {
    const id = idOf(service);
    const outside = [...(entries.get(id) ?? []), ...ownEntries(service)];
    entries.delete(id);
    const pods: Box[] = slices ? backends(service, slicesOf.get(id)) : [{ kind: "Pod", title: t.flows.hidden, tone: "idle" }];
    const ports = [...new Set(service.spec.ports?.map((p: any) => p.port))].join(", ");
    const note = [service.metadata.namespace, ports && t.flows.port(ports)].filter(Boolean).join(" · ");
    const tone = pods.every((p) => p.tone === "bad") ? "bad" : "ok";
    const box: Box = { kind: "Service", title: service.metadata.name, note, tone, link: linkTo("v1", "Service", service) };
    const inside: Box = { kind: t.flows.internal, title: `${service.metadata.name}.${service.metadata.namespace}`, tone: "idle" };
    return { id, rank: outside.length ? 1 : 2, columns: [outside.length ? shorten(outside) : [inside], [box], shorten(pods)] };
  });
  for (const [id, boxes] of entries) {
    const [home, title] = id.split("/");
    const missing = !namespace || home === namespace;
    flows.push({
      id,
      rank: 0,
      columns: [
        shorten(boxes),
        [{ kind: "Service", title, note: missing ? t.flows.noService : home, tone: missing ? "bad" : "idle", missing }],
      ],
    });
  }
  return flows.sort((a, b) => a.rank - b.rank);
}

/** Only a node that is known to be ready makes its disk green. */
function disk({ spec }: Obj, nodes?: Obj[]): Box {
  const terms = spec.nodeAffinity?.required?.nodeSelectorTerms?.[0];
  const node = (terms?.matchFields ?? terms?.matchExpressions)?.[0]?.values?.[0];
  const ready = nodes?.some(
    (n) => [n.metadata.name, n.metadata.labels?.["kubernetes.io/hostname"]].includes(node) && holds(n, "Ready"),
  );
  const tone = ready ? "ok" : node && nodes && (spec.local ?? spec.hostPath) ? "bad" : "idle";
  const box = (kind: string, title: string, note: string): Box => ({ kind, title, note, tone });
  if (spec.local ?? spec.hostPath) return box(t.flows.disk, node ?? t.flows.podsNode, (spec.local ?? spec.hostPath).path);
  if (spec.nfs) return box("NFS", spec.nfs.server, spec.nfs.path);
  if (spec.iscsi) return box("iSCSI", spec.iscsi.targetPortal, spec.iscsi.iqn);
  return spec.csi ? box("CSI", spec.csi.driver, spec.csi.volumeHandle) : box(t.flows.disk, t.flows.otherStorage, "");
}

function volumeColumns(volume: Obj, nodes?: Obj[]): Box[][] {
  const { spec, metadata } = volume;
  const note = t.flows.reclaim(spec.persistentVolumeReclaimPolicy === "Delete");
  const tone = stateOf("PersistentVolume", volume)!.tone;
  return [
    [{ kind: t.flows.volume, title: metadata.name, note, tone, link: linkTo("v1", "PersistentVolume", volume) }],
    [disk(volume, nodes)],
  ];
}

const claimsOf = (pod: Obj): string[] =>
  (pod.spec.volumes ?? []).flatMap((v: any) =>
    v.ephemeral ? `${pod.metadata.name}-${v.name}` : (v.persistentVolumeClaim?.claimName ?? []),
  );

/** Returns pods → claim → volume → disk for each claim, and if unclaimed is set, the volumes without one. */
export function dataFlows(pods: Obj[], claims: Obj[], volumes: Obj[], unclaimed: boolean, nodes?: Obj[]): Flow[] {
  const users = groupBy(
    pods.filter((p) => !hasEnded(p)),
    (p) => claimsOf(p).map((name) => keyOf(p.metadata.namespace, name)),
  );
  const byName = new Map(volumes.map((v) => [v.metadata.name, v]));
  const podBoxes = (pods: Obj[] = []): Box[] =>
    pods.length === 0
      ? [{ kind: "Pod", title: t.flows.unused, tone: "idle" }]
      : shorten(
          pods.map((p) => ({
            kind: "Pod",
            title: p.metadata.name,
            note: podState(p).label,
            tone: podState(p).tone,
            link: linkTo("v1", "Pod", p),
          })),
        );
  const flows: Flow[] = claims.map((claim) => {
    const { spec, metadata, status } = claim;
    const note = [metadata.namespace, bytes(quantity(status?.capacity?.storage ?? spec.resources?.requests?.storage))].join(
      " · ",
    );
    const tone = stateOf("PersistentVolumeClaim", claim)!.tone;
    const box: Box = {
      kind: t.flows.claim,
      title: metadata.name,
      note,
      tone,
      link: linkTo("v1", "PersistentVolumeClaim", claim),
    };
    const volume = byName.get(spec.volumeName);
    const unseen: Box = {
      kind: t.flows.volume,
      title: spec.volumeName ?? t.flows.noVolume,
      note: spec.storageClassName,
      tone,
      missing: tone !== "ok",
    };
    const first = podBoxes(users.get(idOf(claim)));
    users.delete(idOf(claim));
    return { id: idOf(claim), columns: [first, [box], ...(volume ? volumeColumns(volume, nodes) : [[unseen]])] };
  });
  for (const [id, pods] of users) {
    flows.unshift({
      id,
      columns: [
        podBoxes(pods),
        [{ kind: t.flows.claim, title: id.split("/")[1], note: t.flows.noClaim, tone: "bad", missing: true }],
      ],
    });
  }
  for (const volume of unclaimed ? volumes.filter((v) => v.status?.phase !== "Bound") : []) {
    flows.push({
      id: idOf(volume),
      columns: [podBoxes(), [{ kind: t.flows.claim, title: t.flows.unclaimed, tone: "idle" }], ...volumeColumns(volume, nodes)],
    });
  }
  return flows;
}
