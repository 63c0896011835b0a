import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { theme } from "../settings";
import { useStore } from "../store";
import { language, t } from "../text";

interface Props {
  title: string;
  /** In seconds since 1970. */
  times: number[];
  lines: { label: string; values: (number | null)[] }[];
  format: (n: number) => string;
  /** Whether round numbers are powers of two. */
  binary: boolean;
}

/** These stand out in both themes. The style sheet repeats them for the legend. */
const colors = ["#2b8ae0", "#d9822b"];
const height = 130;
const powersOfTwo = Array.from({ length: 50 }, (_, i) => 2 ** i);
const day = (seconds: number) => new Date(seconds * 1000).toLocaleDateString(language, { month: "short", day: "numeric" });
const clockTime = (seconds: number, exact: boolean) =>
  new Date(seconds * 1000).toLocaleTimeString(language, { timeStyle: exact ? "medium" : "short", hourCycle: "h23" });

export function Plot({ title, times, lines, format, binary }: Props) {
  const pane = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const [pointed, setPointed] = useState<number | null>(null);
  useEffect(() => {
    const element = pane.current!;
    const axis = {
      stroke: () => getComputedStyle(element).color,
      font: `11px ${getComputedStyle(element).fontFamily}`,
      ticks: { show: false },
    };
    const options: uPlot.Options = {
      width: element.clientWidth,
      height,
      padding: [8, 24, 0, 0],
      legend: { show: false },
      cursor: { y: false, drag: { x: false } },
      scales: { y: { range: (_, __, max) => [0, Math.max(max * 1.15, binary ? 4 : 0.002)] } },
      series: [
        {},
        ...lines.map((_, i) => ({
          stroke: colors[i],
          fill: `${colors[i]}22`,
          width: 1.5,
          points: { show: (u: uPlot) => u.data[0].length === 1 },
        })),
      ],
      axes: [
        {
          ...axis,
          size: 24,
          space: 70,
          grid: { show: false },
          values: (_, ticks, __, ___, step) => ticks.map((s) => (step < 86400 ? clockTime(s, step < 60) : day(s))),
        },
        {
          ...axis,
          size: 66,
          space: 28,
          grid: { stroke: "#8884", width: 1 },
          ...(binary && { incrs: powersOfTwo }),
          values: (_, ticks) => ticks.map(format),
        },
      ],
      hooks: { setCursor: [(u) => setPointed(u.cursor.idx ?? null)] },
    };
    const u = (plot.current = new uPlot(options, [[], ...lines.map(() => [])], element));
    const observer = new ResizeObserver(() => u.setSize({ width: element.clientWidth, height }));
    observer.observe(element);
    return () => (observer.disconnect(), u.destroy());
  }, []);
  useEffect(() => {
    plot.current!.setData([times, ...lines.map((l) => l.values)]);
    if (times.length === 1) plot.current!.setScale("x", { min: times[0] - 60, max: times[0] });
  }, [times.at(-1), times.length, useStore(theme)]);
  const at = pointed ?? times.length - 1;
  const peak = Math.max(0, ...lines.flatMap((l) => l.values.map((v) => v ?? 0)));
  return (
    <>
      <div class="card-head">
        <h2>{title}</h2>
        <p>
          {times.length === 0 && <span class="muted">{t.usage.measuring}</span>}
          {lines.map(
            ({ label, values }, i) =>
              values[at] != null && (
                <span class={label && `legend l${i}`}>
                  {label} {format(values[at])}{" "}
                </span>
              ),
          )}
        </p>
      </div>
      <div class="muted canvas" ref={pane} role="img" aria-label={t.usage.peak(title, format(peak))} />
    </>
  );
}
