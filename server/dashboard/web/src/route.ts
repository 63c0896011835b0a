import type { Meta, Resource } from "./api/types";
import { Store } from "./store";

function parse(): string[] {
  try {
    return location.hash.slice(2).split("/").map(decodeURIComponent);
  } catch {
    return [""];
  }
}

/** The parts of the address after "#/". */
export const route = new Store(parse());
addEventListener("hashchange", () => route.set(parse()));

export const href = (...parts: string[]) => "#/" + parts.map(encodeURIComponent).join("/");

export const listHref = (r: Resource) => href("resources", r.group || "core", r.plural);

export function objectHref(r: Resource, object: Pick<Meta, "name" | "namespace">, ...tab: string[]) {
  return href("resources", r.group || "core", r.plural, (r.namespaced && object.namespace) || "-", object.name, ...tab);
}
