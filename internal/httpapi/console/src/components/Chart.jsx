import { useEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { useEvent } from "../hooks.js";
import { language, t } from "../i18n.js";
import { Card } from "./basics.jsx";

const MIN_SPAN_MS = 60_000;
const SERIES = [
  { field: "capacity", label: t.capacity, color: "--control", dash: [4, 4] },
  { field: "in_use", label: t.inUse, color: "--accent", filled: true },
  { field: "waiters", label: t.waiters, color: "--queue" },
];
const darkMode = matchMedia("(prefers-color-scheme: dark)");
const formatTime = new Intl.DateTimeFormat(language, { timeStyle: "medium", hourCycle: "h23" }).format;
const formatCount = new Intl.NumberFormat(language, { notation: "compact" }).format;
const css = (property) => getComputedStyle(document.body).getPropertyValue(property);

/** Plots the samples of one semaphore. */
export function Chart({ samples }) {
  const container = useRef();
  const plot = useRef();

  useEffect(() => {
    plot.current = new uPlot(options(container.current.getBoundingClientRect()), null, container.current);
    const observer = new ResizeObserver(([entry]) => plot.current.setSize(entry.contentRect));
    observer.observe(container.current);
    return () => {
      observer.disconnect();
      plot.current.destroy();
    };
  }, []);
  useEffect(() => {
    const column = (field) => samples.map((sample) => sample[field] ?? null);
    plot.current.setData([column("time"), ...SERIES.map(({ field }) => column(field))]);
  });
  useEvent(darkMode, "change", () => plot.current?.redraw());

  const legend = SERIES.map(({ label, color }) => (
    <span class="legend" style={{ "--series": `var(${color})` }}>
      {label}
    </span>
  ));
  return (
    <Card title={t.activity} aside={legend}>
      <div ref={container} class="chart" role="img" aria-label={t.chartLabel} />
    </Card>
  );
}

function options({ width, height }) {
  const axis = { font: `11px ${css("font-family")}`, stroke: () => css("--muted"), ticks: { show: false } };
  return {
    width,
    height,
    ms: 1,
    legend: { show: false },
    cursor: { show: false },
    scales: {
      x: { range: ({ data: [times] }) => [Math.min(times[0] ?? Infinity, Date.now() - MIN_SPAN_MS), Date.now()] },
      y: { range: (_plot, _min, max) => [0, Math.max(4, max * 1.1)] },
    },
    axes: [
      { ...axis, size: 26, space: 90, grid: { show: false }, values: (_, ticks) => ticks.map(formatTime) },
      {
        ...axis,
        size: 40,
        grid: { width: 1, stroke: () => css("--line") },
        values: (_, ticks) => ticks.map((n) => (Number.isInteger(n) ? formatCount(n) : "")),
      },
    ],
    series: [
      {},
      ...SERIES.map(({ color, dash, filled }) => ({
        dash,
        width: 1.5,
        stroke: () => css(color),
        fill: () => (filled ? `${css(color)}1f` : null),
        points: { show: (plot) => plot.data[0].length === 1 },
      })),
    ],
  };
}
