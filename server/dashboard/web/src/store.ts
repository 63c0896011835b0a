import { useEffect, useLayoutEffect, useReducer, useState } from "preact/hooks";

/** A value that components can follow. */
export class Store<T> {
  private listeners = new Set<() => void>();
  constructor(public value: T) {}

  set(value: T) {
    if (value === this.value) return;
    this.value = value;
    for (const listener of [...this.listeners]) listener();
  }

  subscribe(listener: () => void) {
    this.listeners.add(listener);
    return () => void this.listeners.delete(listener);
  }
}

export function useStore<T>(store: Store<T>): T {
  const [, update] = useReducer((n: number, _: void) => n + 1, 0);
  const rendered = store.value;
  useLayoutEffect(() => {
    if (store.value !== rendered) update();
    return store.subscribe(update);
  }, [store]);
  return rendered;
}

export interface Outcome<T> {
  value?: T;
  error?: Error;
}

/** Runs load whenever key changes, and again every period (ms) while the page is visible. */
export function useLoaded<T>(key: string | undefined, load: () => Promise<T>, period?: number): Outcome<T> {
  const [state, setState] = useState<Outcome<T> & { key?: string }>({});
  useEffect(() => {
    if (key === undefined) return;
    const stop = new AbortController();
    (async () => {
      do {
        const outcome = await load().then(
          (value) => ({ value }),
          (error) => ({ error }),
        );
        if (stop.signal.aborted) return;
        setState({ key, ...outcome });
      } while (period && (await pause(period, stop.signal)));
    })();
    return () => stop.abort();
  }, [key]);
  return state.key === key ? state : {};
}

/** Waits for some milliseconds, and then until the page is visible. Returns false if signal is aborted. */
export async function pause(ms: number, signal: AbortSignal): Promise<boolean> {
  await new Promise((done) => setTimeout(done, ms));
  while (document.hidden && !signal.aborted) {
    await new Promise((done) => document.addEventListener("visibilitychange", done, { once: true }));
  }
  return !signal.aborted;
}

/** Returns a Store whose value survives a reload. */
export function remembered<T extends string>(storage: Storage, key: string, initial: T): Store<T> {
  const store = new Store((storage.getItem(key) as T | null) ?? initial);
  store.subscribe(() => storage.setItem(key, store.value));
  return store;
}
