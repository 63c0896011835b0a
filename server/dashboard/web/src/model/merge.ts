// Combines an edit with what others have changed meanwhile, so that neither is lost.

const isMap = (v: unknown): v is Record<string, unknown> => typeof v === "object" && v !== null && !Array.isArray(v);
const field = (o: Record<string, unknown>, key: string) => (Object.hasOwn(o, key) ? o[key] : undefined);
const keysOf = (...all: object[]) => [...new Set(all.flatMap(Object.keys))];

export function equal(a: unknown, b: unknown): boolean {
  if (Array.isArray(a) && Array.isArray(b)) return a.length === b.length && a.every((v, i) => equal(v, b[i]));
  return isMap(a) && isMap(b) ? keysOf(a, b).every((key) => equal(field(a, key), field(b, key))) : a === b;
}

/** Returns the names of a list's items, such as containers, if these tell them apart. */
function namesOf(list: unknown): string[] | undefined {
  const names = Array.isArray(list) ? list.map((item) => item?.name) : undefined;
  return names?.every((n) => typeof n === "string") && new Set(names).size === names.length ? names : undefined;
}

/** Applies the changes from base to mine to theirs. Where both differ, mine wins, and the path is added to conflicts. */
export function merge(base: any, mine: any, theirs: any, conflicts: string[], path = ""): any {
  if (equal(base, mine)) return theirs;
  if (equal(base, theirs) || equal(mine, theirs)) return mine;
  if (isMap(mine) && isMap(theirs) && (base === undefined || isMap(base))) {
    const merged = (key: string) =>
      merge(field(base ?? {}, key), field(mine, key), field(theirs, key), conflicts, path ? `${path}.${key}` : key);
    return Object.fromEntries(
      keysOf(theirs, mine)
        .map((key) => [key, merged(key)])
        .filter(([, value]) => value !== undefined),
    );
  }
  const [before, myNames, theirNames] = [base ?? [], mine, theirs].map(namesOf);
  if (before && myNames && theirNames) {
    const item = (list: any[] | undefined, name: string) => list?.find((i) => i.name === name);
    return [...new Set([...myNames, ...theirNames])]
      .map((name) => merge(item(base, name), item(mine, name), item(theirs, name), conflicts, `${path}[${name}]`))
      .filter((value) => value !== undefined);
  }
  conflicts.push(path);
  return mine;
}

/** Returns the JSON merge patch (RFC 7386) that turns from into to. */
export function mergePatch(from: unknown, to: unknown): any {
  if (!isMap(from) || !isMap(to)) return to ?? null;
  const changed = keysOf(from, to).filter((key) => !equal(field(from, key), field(to, key)));
  return Object.fromEntries(changed.map((key) => [key, mergePatch(field(from, key), field(to, key))]));
}

/** Returns an object without what the server and kubectl maintain. */
export function editable(o: any) {
  const { apiVersion, kind, status, metadata, ...rest } = o;
  const { managedFields, resourceVersion, generation, creationTimestamp, uid, ...own } = metadata ?? {};
  // This stays a map even if it is empty, so that no patch removes what is hidden in it.
  const { "kubectl.kubernetes.io/last-applied-configuration": _, ...annotations } = own.annotations ?? {};
  return { apiVersion, kind, metadata: { ...own, annotations }, ...rest };
}
