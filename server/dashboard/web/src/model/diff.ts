export interface DiffLine {
  /** A gap stands for unchanged lines that are left out. */
  type: "same" | "added" | "removed" | "gap";
  text: string;
}

const context = 3;
/** Bounds the table of the comparison. Larger changes are shown as one block. */
const maxCells = 4_000_000;

/** Compares two texts by their longest common subsequence of lines. The result is empty if they are equal. */
export function diff(before: string, after: string): DiffLine[] {
  if (before === after) return [];
  const [a, b] = [before, after].map((text) => (text ? text.replace(/\n$/, "").split("\n") : []));
  let [head, tail] = [0, 0];
  const shorter = Math.min(a.length, b.length);
  while (head < shorter && a[head] === b[head]) head++;
  while (head + tail < shorter && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
  const all = [
    ...mark("same", a.slice(0, head)),
    ...compare(a.slice(head, a.length - tail), b.slice(head, b.length - tail)),
    ...mark("same", a.slice(a.length - tail)),
  ];
  const shown = all.map((_, i) => all.slice(Math.max(i - context, 0), i + context + 1).some((line) => line.type !== "same"));
  return all.flatMap((line, i): DiffLine[] => (shown[i] ? [line] : shown[i - 1] || i === 0 ? [{ type: "gap", text: "" }] : []));
}

const mark = (type: DiffLine["type"], lines: string[]) => lines.map((text) => ({ type, text }));

function compare(a: string[], b: string[]): DiffLine[] {
  if (a.length * b.length > maxCells) return [...mark("removed", a), ...mark("added", b)];
  // common[i][j] is the number of lines that a from i on and b from j on have in common.
  const common = Array.from({ length: a.length + 1 }, () => new Uint16Array(b.length + 1));
  for (let i = a.length - 1; i >= 0; i--) {
    for (let j = b.length - 1; j >= 0; j--) {
      common[i][j] = a[i] === b[j] ? common[i + 1][j + 1] + 1 : Math.max(common[i + 1][j], common[i][j + 1]);
    }
  }
  const lines: DiffLine[] = [];
  for (let [i, j] = [0, 0]; i < a.length || j < b.length;) {
    if (a[i] === b[j]) lines.push({ type: "same", text: a[(j++, i++)] });
    else if (j === b.length || (i < a.length && common[i + 1][j] >= common[i][j + 1]))
      lines.push({ type: "removed", text: a[i++] });
    else lines.push({ type: "added", text: b[j++] });
  }
  return lines;
}
