/** Reports whether a pod spec uses a ConfigMap or a Secret. */
export function uses(spec: any, kind: string, name: string): boolean {
  const field = kind === "Secret" ? "secret" : "configMap";
  const containers = [...(spec.initContainers ?? []), ...spec.containers];
  return [
    ...containers.flatMap((c) => c.env ?? []).map((e) => e.valueFrom?.[`${field}KeyRef`]),
    ...containers.flatMap((c) => c.envFrom ?? []).map((e) => e[`${field}Ref`]),
    ...(spec.volumes ?? []).flatMap((v: any) => v.projected?.sources ?? v).map((v: any) => v[field]),
    ...((kind === "Secret" && spec.imagePullSecrets) || []),
  ].some((ref) => (ref?.secretName ?? ref?.name) === name);
}
