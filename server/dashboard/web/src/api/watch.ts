// Keeps collections up to date: lists them in pages, and then watches them.
import { useLayoutEffect } from "preact/hooks";
import { pause, Store, useStore } from "../store";
import { json, request } from "./client";
import { ApiError, codeOf, lines } from "./http";
import { idOf, pathOf } from "./resources";
import { session } from "./session";
import type { Obj, Resource, TableColumn } from "./types";

export interface List {
  /** Sorted by namespace and name. In a table, each has only its metadata and its cells. */
  items: Obj[];
  loaded: boolean;
  error?: Error;
  columns?: TableColumn[];
}

export interface Query {
  namespace?: string;
  labelSelector?: string;
  fieldSelector?: string;
  table?: boolean;
}

/** Small pages bound the memory that a list takes on the server. */
const pageSize = "250";
/** In milliseconds: between two updates of a view, and how long a collection outlives its last viewer. */
const [updatePause, linger] = [250, 20_000];
const asTable = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json";

class Collection extends Store<List> {
  viewers = 0;
  expiry?: ReturnType<typeof setTimeout>;
  private objects = new Map<string, Obj>();
  private columns?: TableColumn[];
  /** Where the next watch starts, "" if a list is needed. */
  private version = "";
  private running?: AbortController;
  private update?: ReturnType<typeof setTimeout>;

  constructor(
    private path: string,
    private query: Query,
  ) {
    super({ items: [], loaded: false });
  }

  start() {
    if (!this.running) this.run((this.running = new AbortController()).signal);
  }

  stop() {
    this.running?.abort();
    this.running = undefined;
  }

  private async run(signal: AbortSignal) {
    for (let wait = 0, failures = 0; !wait || (await pause(wait, signal));) {
      let listed = false;
      try {
        if (!this.version) await this.list(signal);
        listed = true;
        await this.watch(signal);
        [wait, failures] = [1000, 0];
      } catch (error) {
        if (signal.aborted) return;
        const code = codeOf(error) ?? 0;
        const refused = code >= 400 && code < 500 && code !== 429 && code !== 410;
        // What may be listed but not watched is listed again and again.
        wait = refused ? 15_000 : Math.min(500 * 2 ** failures++, 8000);
        if (code !== 0) this.version = "";
        if (!listed && code !== 410) this.set({ items: refused ? [] : this.value.items, loaded: true, error: error as Error });
      }
    }
  }

  private url(parameters: Record<string, string>) {
    const { labelSelector = "", fieldSelector = "" } = this.query;
    return `${this.path}?${new URLSearchParams(Object.entries({ labelSelector, fieldSelector, ...parameters }).filter(([, v]) => v))}`;
  }

  private options = (signal: AbortSignal) => ({ signal, accept: this.query.table ? asTable : undefined });

  private async list(signal: AbortSignal) {
    const objects = new Map<string, Obj>();
    let page: any;
    do {
      // Browsers get indented JSON by default.
      page = await json(
        this.url({ pretty: "false", limit: pageSize, continue: page?.metadata.continue ?? "" }),
        this.options(signal),
      );
      for (const o of this.unpack(page, page.items ?? [])) objects.set(idOf(o), o);
      if (!this.value.loaded && page.metadata.continue) {
        this.objects = objects; // show what is there
        this.publishSoon(false);
      }
    } while (page.metadata.continue);
    [this.objects, this.version] = [objects, page.metadata.resourceVersion ?? ""];
    this.publish(true);
  }

  private async watch(signal: AbortSignal) {
    const url = this.url({ watch: "true", allowWatchBookmarks: "true", timeoutSeconds: "300", resourceVersion: this.version });
    const response = await request(url, this.options(signal));
    for await (const batch of lines(response)) {
      for (const { type, object } of batch.map((line) => JSON.parse(line))) {
        if (type === "ERROR") throw new ApiError(object.code, object.message);
        this.version = object.metadata.resourceVersion ?? this.version;
        if (type === "BOOKMARK") continue;
        for (const o of this.unpack(object, [object])) {
          if (type === "DELETED") this.objects.delete(idOf(o));
          else this.objects.set(idOf(o), o);
        }
        this.publishSoon(true);
      }
    }
  }

  /** Returns the objects in a response: its rows if it is a table, otherwise the given ones. */
  private unpack(response: any, plain: Obj[]): Obj[] {
    const table = this.query.table && response.kind === "Table";
    if (table && response.columnDefinitions?.length) this.columns = response.columnDefinitions;
    const objects: Obj[] = table
      ? (response.rows ?? []).map((row: any) => ({ metadata: row.object.metadata, cells: row.cells }))
      : plain;
    for (const o of objects) o.metadata.managedFields = undefined; // often half of an object
    return objects;
  }

  private publishSoon(loaded: boolean) {
    this.update ??= setTimeout(() => this.publish(loaded), updatePause);
  }

  private publish(loaded: boolean) {
    clearTimeout(this.update);
    this.update = undefined;
    this.set({ items: [...this.objects.keys()].sort().map((key) => this.objects.get(key)!), loaded, columns: this.columns });
  }
}

const collections = new Map<string, Collection>();
const nothing = new Store<List>({ items: [], loaded: true });

/** Follows a collection, which views share. Without a resource, it is empty. */
export function useList(resource: Resource | undefined, query: Query = {}): List {
  const path = resource && pathOf(resource, query.namespace);
  const key = JSON.stringify([path, query.labelSelector, query.fieldSelector, query.table]);
  if (path && !collections.has(key)) collections.set(key, new Collection(path, query));
  const collection = collections.get(key);
  if (!document.hidden) collection?.start();
  // Not useEffect: the collection could expire before that runs, and its successor would start the view afresh.
  useLayoutEffect(() => {
    if (!collection) return;
    collection.viewers++;
    clearTimeout(collection.expiry);
    return () => {
      if (--collection.viewers > 0) return;
      collection.expiry = setTimeout(() => {
        collection.stop();
        if (collections.get(key) === collection) collections.delete(key);
      }, linger);
    };
  }, [collection]);
  return useStore(collection ?? nothing);
}

// A tab that nobody looks at costs the server nothing.
let hiding: ReturnType<typeof setTimeout>;
document.addEventListener("visibilitychange", () => {
  clearTimeout(hiding);
  if (document.hidden) hiding = setTimeout(() => collections.forEach((c) => c.stop()), linger);
  else collections.forEach((c) => c.start());
});

let user = session.value?.user;
session.subscribe(() => {
  if (session.value?.user === user) return;
  user = session.value?.user;
  collections.forEach((c) => c.stop());
  collections.clear();
});
