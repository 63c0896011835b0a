import { useEffect } from "preact/hooks";
import { Store, useStore } from "../store";
import { json } from "./client";
import { known } from "./resources";
import type { Resource } from "./types";

const builtIn = Object.values(known);
const discovered = new Store({ all: builtIn, complete: false });
let asked = -Infinity;

/** Reads the resources that can be listed, each in its preferred version. */
export async function discover(): Promise<Resource[]> {
  const accept = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";
  const documents = await Promise.all(["/api", "/apis"].map((path) => json(path, { accept })));
  const all = new Map(builtIn.map((r) => [`${r.group}/${r.plural}`, r]));
  for (const item of documents.flatMap((d) => d.items)) {
    const group = item.metadata?.name ?? "";
    for (const { version, resources } of item.versions ?? []) {
      for (const r of resources ?? []) {
        const key = `${group}/${r.resource}`;
        if (all.has(key) || !r.verbs?.includes("list") || !r.responseKind?.kind) continue;
        all.set(key, { group, version, plural: r.resource, kind: r.responseKind.kind, namespaced: r.scope === "Namespaced" });
      }
    }
  }
  discovered.set({ all: [...all.values()], complete: true });
  return discovered.value.all;
}

/** Returns the server's resources. Until they are complete, these are the known ones. */
export function useResources() {
  useEffect(() => {
    if (performance.now() - asked < 10_000) return;
    asked = performance.now();
    discover().catch(() => (asked = -Infinity));
  }, []);
  return useStore(discovered);
}
