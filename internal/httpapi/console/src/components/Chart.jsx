import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { useEvent } from "../hooks.js";
import { formatTime, language, NONE } from "../i18n.js";

/** Below this distance between two labels of the time axis, they need seconds. */
const MINUTE_MS = 60_000;

const darkMode = matchMedia("(prefers-color-scheme: dark)");
const formatMinute = new Intl.DateTimeFormat(language, { timeStyle: "short", hourCycle: "h23" }).format;
const css = (property) => getComputedStyle(document.body).getPropertyValue(property);

/**
 * Plots fields of samples over the time span [from, to]. A field that is null or absent is a gap. A series is
 * { field, label, color, dash }, and series must not change. format formats a value. With whole, the axis has no
 * fractions. The legend shows the last sample, or the one under the pointer in any chart of the page.
 */
export function Chart({ title, series, format, whole, samples, span }) {
  const container = useRef();
  const plot = useRef();
  const [pointed, setPointed] = useState(null);

  useEffect(() => {
    const { width, height } = container.current.getBoundingClientRect();
    const hooks = { setCursor: [({ cursor }) => setPointed(cursor.idx)] };
    plot.current = new uPlot({ width, height, hooks, ...options(series, format, whole) }, null, container.current);
    const observer = new ResizeObserver(([entry]) => plot.current.setSize(entry.contentRect));
    observer.observe(container.current);
    return () => {
      observer.disconnect();
      plot.current.destroy();
    };
  }, []);
  useEffect(() => {
    const column = (field) => samples.map((sample) => sample[field] ?? null);
    plot.current.setData([column("time_ms"), ...series.map(({ field }) => column(field))], false);
    plot.current.setScale("x", { min: span[0], max: span[1] });
  }, [samples, ...span]);
  useEvent(darkMode, "change", () => plot.current?.redraw());

  const shown = samples[pointed] ?? samples.at(-1);
  return (
    <figure aria-label={title}>
      <figcaption class="row">
        {title}
        <span class="end">
          {samples[pointed] && <small class="muted">{formatTime(shown.time_ms)}</small>}
          {series.map(({ field, label, color }) => (
            <span class="legend" style={{ "--series": `var(${color})` }}>
              {label} <b>{typeof shown[field] === "number" ? format(shown[field]) : NONE}</b>
            </span>
          ))}
        </span>
      </figcaption>
      <div ref={container} class="chart" aria-hidden="true" />
    </figure>
  );
}

/** Returns the indexes of the values that have no neighbor. A line cannot show them. */
function isolated(plot, seriesIndex) {
  const values = plot.data[seriesIndex];
  const alone = (i) => values[i] !== null && (values[i - 1] ?? null) === null && (values[i + 1] ?? null) === null;
  return [...values.keys()].filter(alone);
}

function options(series, format, whole) {
  const axis = { font: `11px ${css("font-family")}`, stroke: () => css("--muted"), ticks: { show: false } };
  const timeLabels = (_plot, ticks, _axis, _space, step) => ticks.map(step < MINUTE_MS ? formatTime : formatMinute);
  const wholeSteps = [...Array(16).keys()].flatMap((exponent) => [1, 2, 5].map((digit) => digit * 10 ** exponent));
  return {
    ms: 1,
    padding: [10, 26, 0, 0], // the right side has room for half of a time label
    legend: { show: false },
    cursor: { y: false, drag: { x: false }, bind: { dblclick: () => null }, sync: { key: "history" } },
    scales: { y: { range: (_plot, _min, max) => [0, max > 0 ? max * 1.15 : 1] } },
    axes: [
      { ...axis, size: 24, space: 64, grid: { show: false }, values: timeLabels },
      {
        ...axis,
        ...(whole && { incrs: wholeSteps }),
        size: 56,
        space: 22,
        grid: { width: 1, stroke: () => css("--line") },
        values: (_plot, ticks) => ticks.map((value) => format(value)),
      },
    ],
    series: [
      {},
      ...series.map(({ color, dash }) => ({
        dash,
        width: 1.5,
        stroke: () => css(color),
        fill: () => (dash ? null : `${css(color)}1f`),
        points: { show: false, size: 4, fill: () => css(color), filter: isolated },
      })),
    ],
  };
}
