import type { ComponentChildren } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { language } from "../text";

/** Up to this many rows are all in the document, where screen readers and the browser's search find them. */
const shortList = 100;

/** Returns the rows of a long list that are near the screen. All must have the same height, in pixels. */
export function useVisibleRows<E extends HTMLElement>(count: number, height: number) {
  const ref = useRef<E>(null);
  const [first, setFirst] = useState(0);
  const long = count > shortList;
  useLayoutEffect(() => {
    if (!long) return;
    const measure = () => setFirst(Math.max(Math.floor(-ref.current!.getBoundingClientRect().top / height / 5) * 5 - 10, 0));
    measure();
    addEventListener("scroll", measure, { passive: true });
    return () => removeEventListener("scroll", measure);
  }, [long]);
  const size = long ? Math.ceil(innerHeight / height) + 25 : count;
  const start = Math.max(Math.min(first, count - size), 0);
  const end = Math.min(start + size, count);
  return { ref, start, end, before: `${start * height}px`, after: `${(count - end) * height}px` };
}

export interface Column<T> {
  title: string;
  /** What the column is sorted by, and shows unless there is a cell. */
  value: (item: T) => string | number;
  cell?: (item: T) => ComponentChildren;
}

const collator = new Intl.Collator(language, { numeric: true });
const compare = (a: string | number, b: string | number) =>
  typeof a === "number" && typeof b === "number" ? a - b : collator.compare(`${a}`, `${b}`);

export function Table<T>({
  label,
  columns,
  items,
  id,
}: {
  label: string;
  columns: Column<T>[];
  items: T[];
  id: (item: T) => string;
}) {
  const [order, setOrder] = useState({ title: "", sign: 1 });
  const by = columns.find((c) => c.title === order.title);
  const sorted = useMemo(() => {
    if (!by) return items;
    return items
      .map((item) => ({ item, key: by.value(item) }))
      .sort((a, b) => order.sign * compare(a.key, b.key))
      .map(({ item }) => item);
  }, [items, order, by]);
  const { ref, start, end, before, after } = useVisibleRows<HTMLTableSectionElement>(sorted.length, 42);
  return (
    <div class="scrolls" tabIndex={0} role="group" aria-label={label}>
      <table aria-label={label} aria-rowcount={sorted.length + 1}>
        <thead>
          <tr aria-rowindex={1}>
            {columns.map((c) => (
              <th scope="col" aria-sort={c !== by ? undefined : order.sign > 0 ? "ascending" : "descending"}>
                <button onClick={() => setOrder({ title: c.title, sign: c === by ? -order.sign : 1 })}>{c.title}</button>
              </th>
            ))}
          </tr>
        </thead>
        <tbody ref={ref}>
          {start > 0 && <tr aria-hidden="true" style={{ height: before }} />}
          {sorted.slice(start, end).map((item, i) => (
            <tr key={id(item)} aria-rowindex={start + i + 2}>
              {columns.map((c) => (
                <td>{(c.cell ?? c.value)(item)}</td>
              ))}
            </tr>
          ))}
          {end < sorted.length && <tr aria-hidden="true" style={{ height: after }} />}
        </tbody>
      </table>
    </div>
  );
}
