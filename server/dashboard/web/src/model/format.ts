import { language, t } from "../text";

const suffixes = new Map(
  Object.entries({ n: 1e-9, u: 1e-6, m: 1e-3, k: 1e3, M: 1e6, G: 1e9, T: 1e12, P: 1e15, E: 1e18 }).concat(
    ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"].map((suffix, i) => [suffix, 1024 ** (i + 1)]),
  ),
);

/** Returns the value of a Quantity such as "100m" or "2Gi", 0 if there is none. */
export function quantity(text: unknown): number {
  const [, digits, suffix] = String(text).match(/^([+-]?[\d.]+(?:[eE][+-]?\d+)?)(\w*)$/) ?? [];
  return Number(digits) * (suffixes.get(suffix) ?? 1) || 0;
}

const [threeDigits, whole] = [
  new Intl.NumberFormat(language, { maximumSignificantDigits: 3 }),
  new Intl.NumberFormat(language, { maximumFractionDigits: 0 }),
];

export const count = (n: number) => whole.format(n);

export function bytes(n: number): string {
  const power = Math.min(Math.max(Math.floor(Math.log2(n) / 10), 0), 5);
  const value = n / 1024 ** power;
  return `${(power && value < 100 ? threeDigits : whole).format(value)} ${["B", "KiB", "MiB", "GiB", "TiB", "PiB"][power]}`;
}

export const rate = (n: number) => `${bytes(n)}/s`;

export const cores = (n: number) =>
  n >= 1 ? t.units.cores(threeDigits.format(n)) : `${threeDigits.format(Math.round(n * 1e4) / 10)} m`;

/** Formats milliseconds in their largest useful unit. */
export function duration(ms: number): string {
  const s = Math.max(Math.floor(ms / 1000), 0);
  if (s < 60) return t.units.seconds(s);
  if (s < 3600) return t.units.minutes(Math.floor(s / 60));
  if (s < 48 * 3600) return t.units.hours(Math.floor(s / 3600));
  return t.units.days(Math.floor(s / 86400));
}

export const dateTime = (time: string) => new Date(time).toLocaleString(language, { dateStyle: "medium", timeStyle: "short" });

/** Removes a terminal's escape sequences, and the characters with which a text could hide or reorder others. */
export const printable = (text: string) =>
  text.replace(/\x1b\[[0-?]*[ -/]*[@-~]/g, "").replace(/[\0-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]/g, "");

export function groupBy<T>(items: T[], key: (item: T) => string | string[]): Map<string, T[]> {
  const groups = new Map<string, T[]>();
  for (const item of items) {
    for (const k of [key(item)].flat()) groups.get(k)?.push(item) ?? groups.set(k, [item]);
  }
  return groups;
}

export const sum = <T>(items: T[], value: (item: T) => number) => items.reduce((total, item) => total + value(item), 0);

/** Returns a test for whether a text contains all words of a search. */
export function matcher(search: string): (text: string) => boolean {
  const words = search.toLowerCase().split(/\s+/).filter(Boolean);
  return (text) => words.every((word) => text.toLowerCase().includes(word));
}

/** Limits a text to some characters, and shows that it was cut. */
export const shorten = (text: string, limit: number) => (text.length > limit ? `${text.slice(0, limit - 1)}…` : text);
