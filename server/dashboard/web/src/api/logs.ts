import { printable } from "../model/format";
import { pause } from "../store";
import { request } from "./client";
import { codeOf, lines } from "./http";
import { known, objectPath } from "./resources";
import type { Obj } from "./types";

export interface Source {
  pod: Obj;
  container: string;
  previous: boolean;
  /** Whether more lines can come. */
  running: boolean;
}

export interface Line {
  /** RFC 3339 in UTC with nine decimals, so that it sorts as text. */
  time: string;
  text: string;
}

/** In characters. A container can write a line without an end. */
const maxLine = 8192;

export function parseLine(raw: string): Line {
  const found = raw.match(/^(\d{4}-\d\d-\d\dT[\d:]{8})(?:\.(\d+))?(Z|[+-]\d\d:\d\d) /);
  if (!found) return { time: "", text: printable(raw) };
  const [prefix, seconds, fraction = "", zone] = found;
  const utc = zone === "Z" ? seconds : new Date(seconds + zone).toISOString().slice(0, 19);
  return { time: `${utc}.${fraction.padEnd(9, "0")}Z`, text: printable(raw.slice(prefix.length)) };
}

/** Reads a container's last lines and follows them, also after the connection was lost. */
export async function followLog(
  source: () => Source,
  tail: number,
  signal: AbortSignal,
  add: (lines: Line[]) => void,
  fail: (error?: Error) => void,
) {
  let last = "";
  do {
    const { pod, container, previous } = source();
    const from: Record<string, string> = last ? { sinceTime: `${last.slice(0, 19)}Z` } : { tailLines: String(tail) };
    const query = new URLSearchParams({
      container,
      timestamps: "true",
      follow: String(!previous),
      previous: String(previous),
      ...from,
    });
    const seen = last;
    try {
      const response = await request(`${objectPath(known.pods, pod, "log")}?${query}`, { signal, accept: "*/*" });
      fail(undefined);
      for await (const batch of lines(response, maxLine)) {
        const fresh = batch.map(parseLine).filter((line) => !seen || line.time > seen);
        last = fresh.at(-1)?.time || last;
        add(fresh);
      }
      if (!source().running) return;
    } catch (error) {
      const code = codeOf(error);
      if (code) fail(error as Error);
      if (code && code < 500 && code !== 429) return;
    }
  } while (await pause(2000, signal));
}
