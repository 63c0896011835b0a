// What happens to data when an object is deleted.
import type { Obj } from "../api/types";

/** A local volume in the server's report (server/volumeadmin). */
export interface LocalVolume {
  name: string;
  namespace: string;
  claim: string;
  node: string;
  state: string;
  deleted?: string;
  expires?: string;
  bytes?: number;
  noTrash?: boolean;
  /** See volumedata.Status. */
  data?: {
    backup?: Work & { latest?: Saved; growth?: number; requested?: number; answered?: number };
    standby?: { time?: string; error?: string };
    transfer?: Transfer;
    last?: Transfer;
  };
}

interface Work {
  progress?: { bytes: number };
  error?: string;
}

interface Transfer extends Work {
  kind: string;
  to: { node: string };
  ended?: string;
}

export interface Saved {
  id: string;
  time: string;
  bytes: number;
  consistency: string;
}

export const volumesPath = "/skiff/v1/volumes/";
export const claimOf = (v: LocalVolume) => `${v.namespace}/${v.claim}`;

export type Fate = "stays" | "empty" | "retained" | "trash" | "erased" | "provisioner" | "unknown";

/** Reports whether a claim is that of a generic ephemeral volume, by the rule in internal/protocol/volumeapi. */
export const isEphemeral = ({ metadata: { name, ownerReferences } }: Obj) =>
  !!ownerReferences?.some(
    (o) => o.controller && o.kind === "Pod" && name.startsWith(`${o.name}-`) && !name.endsWith(`-${o.name}`),
  );

/** Returns the namespace whose claims can go with an object. */
export const claimNamespace = (kind: string, { metadata, spec }: Obj): string | undefined =>
  kind === "Namespace" ? metadata.name : (kind === "HelmChart" && spec?.targetNamespace) || metadata.namespace;

/** Returns those claims of claimNamespace that belong to an object, and what its deletion does to their data. */
export function fatesOf(kind: string, object: Obj, claims: Obj[], volumes: Obj[], local: LocalVolume[]): [Obj, Fate][] {
  const { uid, name } = object.metadata;
  const belongs = ({ metadata }: Obj) =>
    kind === "Namespace" ||
    metadata.uid === uid ||
    metadata.ownerReferences?.some((o) => o.uid === uid) ||
    (kind === "HelmChart" &&
      [metadata.annotations?.["meta.helm.sh/release-name"], metadata.labels?.["app.kubernetes.io/instance"]].includes(name));
  const fate = (claim: Obj): Fate => {
    if (kind === "HelmChart" && claim.metadata.annotations?.["skiff/prune"] !== "true") return "stays";
    if (!claim.spec.volumeName) return "empty";
    const volume = volumes.find((v) => v.metadata.name === claim.spec.volumeName);
    if (!volume) return "unknown";
    if (volume.spec.persistentVolumeReclaimPolicy === "Retain") return "retained";
    const notes = volume.metadata.annotations ?? {};
    if (notes["pv.kubernetes.io/provisioned-by"] !== "skiff.io/local") return "provisioner";
    const noTrash = local.some((v) => v.name === volume.metadata.name && v.noTrash);
    return noTrash || notes["skiff/trash"] === "false" || isEphemeral(claim) ? "erased" : "trash";
  };
  return claims.filter(belongs).map((claim) => [claim, fate(claim)]);
}
