// The report of the server's problem engine (internal/protocol/health). The page has no opinion of its own.
import { useEffect } from "preact/hooks";
import { type Outcome, pause, Store, useStore } from "../store";
import { json } from "./client";
import type { Reference } from "./types";

export type Severity = "critical" | "warning";

export interface Problem {
  name: string;
  severity: Severity;
  since?: string;
  subject?: Reference;
  problem: string;
  whatToDo?: string;
  detail?: string;
  objects?: Reference[];
  pods?: number;
  applications?: string[];
  symptoms?: Problem[];
}

export interface Application {
  namespace: string;
  name: string;
  source: string;
  workloads: Reference[];
  severity?: Severity;
  pods: number;
  readyPods: number;
  urls?: string[];
  volumes?: { claim: string; capacity: number; used?: number; lastBackup?: string }[];
}

export interface Report {
  problems: Problem[];
  unknown?: boolean;
  cluster?: { readyNodes: number };
  applications?: Application[];
}

export const toneOf = (severity: Severity) => (severity === "critical" ? "bad" : "warn");

const report = new Store<Outcome<Report>>({});
const offline = new Store(false);

/** Returns the last report. If unknown is set, nothing that the page shows can be relied on. */
export function useHealth() {
  const [{ value, error }, lost] = [useStore(report), useStore(offline)];
  return { report: value, error, offline: lost, unknown: lost || !!error || !!value?.unknown };
}

/** Keeps that up to date. A server without power closes no connection, so only a request with a deadline notices it. */
export function useHealthUpdates() {
  useEffect(() => {
    const stop = new AbortController();
    async function repeat<T>(period: number, store: Store<T>, read: () => Promise<T>) {
      do {
        const value = await read();
        if (!stop.signal.aborted) store.set(value);
      } while (await pause(period, stop.signal));
    }
    repeat(3000, offline, () =>
      fetch("/ui/ping", { signal: AbortSignal.timeout(5000) }).then(
        (r) => r.status >= 500,
        () => true,
      ),
    );
    repeat<Outcome<Report>>(3000, report, () =>
      json("/skiff/v1/problems?applications", { signal: AbortSignal.timeout(20_000) }).then(
        (value) => ({ value }),
        (error) => ({ value: report.value.value, error }),
      ),
    );
    return () => (stop.abort(), report.set({}));
  }, []);
}
