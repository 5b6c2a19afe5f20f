// What the server remembers of a semaphore. `history` is the result of useHistory.
import { useMemo, useState } from "preact/hooks";
import * as api from "../api.js";
import { Badge, Card, Empty } from "../components/basics.jsx";
import { Chart } from "../components/Chart.jsx";
import { largest, Table } from "../components/Table.jsx";
import { usePoll } from "../hooks.js";
import { formatDuration, formatMeasured, formatMoment, formatNumber, formatTime, language, t } from "../i18n.js";
import { quote } from "../names.js";
import { clientName, groupName } from "../reasons.js";
import { durationText } from "../settings.js";

const HISTORY_INTERVAL_MS = 5000;
const MIN_SPAN_MS = 60_000;
const RECENT_MS = 5 * 60_000;
const SAME_RESTORE_MS = 5000;

const formatCompact = new Intl.NumberFormat(language, { notation: "compact", maximumSignificantDigits: 4 }).format;
const formatRate = new Intl.NumberFormat(language, { notation: "compact", maximumSignificantDigits: 3 }).format;

const CHARTS = [
  {
    title: t.usage,
    format: formatCompact,
    whole: true,
    series: [
      { field: "in_use", label: t.chart.inUse, color: "--accent" },
      { field: "capacity", label: t.setting.capacity, color: "--muted", dash: [4, 4] },
    ],
  },
  { title: t.chart.queue, format: formatCompact, whole: true, series: [{ field: "waiters", color: "--queue" }] },
  { title: t.chart.grants, format: formatRate, series: [{ field: "grants_per_second", color: "--good" }] },
  { title: t.chart.wait, format: formatMeasured, series: [{ field: "wait_ms", color: "--queue" }] },
];

const COST_CHART = { title: t.chart.cost, format: formatRate, series: [{ field: "cost_per_second", color: "--good" }] };

export function useHistory(path) {
  const intervalAfter = () => HISTORY_INTERVAL_MS;
  return usePoll(() => api.history(path), intervalAfter);
}

/** Inserts a sample without values wherever the server has missed one, so that no line bridges the gap. */
function withGaps({ samples, interval_ms, now_ms }, interrupted) {
  // The legend shows the last sample, which must not pass for the present if the server has stopped sampling.
  const stopped = interrupted || now_ms - samples.at(-1)?.time_ms > 3 * interval_ms;
  if (stopped && samples.length > 0) samples = [...samples, { time_ms: now_ms }];

  return samples.flatMap((sample, i) => {
    // If no wait has ended, there is no average. A 0 would suggest that a queue which stands still is fast.
    if (sample.grants_per_second === 0 && sample.wait_ms === 0) sample = { ...sample, wait_ms: null };

    const expected = samples[i - 1]?.time_ms + interval_ms;
    return sample.time_ms > expected ? [{ time_ms: expected }, sample] : [sample];
  });
}

/** interrupted means that the semaphore cannot be read now, so its last sample says nothing about the present. */
export function Charts({ history: { data, error, stale }, name, session, interrupted }) {
  const [recentOnly, setRecentOnly] = useState(false);
  const samples = useMemo(() => data && withGaps(data, interrupted), [data, interrupted]);
  if (!data)
    return (
      <Card title={t.history}>
        <Empty>{error?.status ? error.message : t.loading}</Empty>
      </Card>
    );

  const recorded = Math.max(MIN_SPAN_MS, data.now_ms - (samples[0]?.time_ms ?? data.now_ms));
  const span = [data.now_ms - (recentOnly ? Math.min(recorded, RECENT_MS) : recorded), data.now_ms];
  const zoom = recorded > RECENT_MS && (
    <button onClick={() => setRecentOnly(!recentOnly)}>{recentOnly ? t.chart.showAll : t.chart.showRecent}</button>
  );
  const charts = samples.some((sample) => sample.cost_per_second > 0) ? [...CHARTS, COST_CHART] : CHARTS;
  const unsampled = t.notRecording[data.recording];
  const last = data.samples.at(-1);
  const aside = (
    <>
      {last && <span>{t.lastSample(formatTime(last.time_ms), formatDuration(data.now_ms - last.time_ms))}</span>}
      {zoom}
    </>
  );
  return (
    <Card title={t.history} aside={aside}>
      {samples.length > 0 ? (
        <div class={stale ? "charts stale" : "charts"}>
          {charts.map((chart) => (
            <Chart key={chart.title} {...chart} samples={samples} span={span} />
          ))}
        </div>
      ) : (
        <Empty>{unsampled ?? t.noSamples}</Empty>
      )}
      <footer>
        {stale && <strong class="warning">{t.stale(formatTime(data.time))} </strong>}
        {samples.length > 0 && unsampled} {t.historyHint}{" "}
        {session.grafana_url ? <GrafanaLink url={session.grafana_url} name={name} /> : t.grafanaHint}
      </footer>
    </Card>
  );
}

function GrafanaLink({ url, name }) {
  const target = new URL(url, location.href);
  target.searchParams.set("var-semaphore", name);
  return (
    <a class="link" href={target.href} target="_blank" rel="noreferrer">
      {t.grafana}
    </a>
  );
}

/** The groups that have used the most in the last hour, also if they are idle now. */
export function HeaviestGroups({ history: { data } }) {
  if (!data?.heaviest_groups) return null;
  const column = (label, field, format) => ({
    label,
    kind: "number",
    cell: (row) => format(row[field]),
    compare: largest((row) => row[field]),
  });
  const columns = [
    { label: t.group, kind: "full text", cell: groupName },
    column(t.grants, "grants", formatNumber),
    column(t.refused, "refused", formatNumber),
    column(t.timeouts, "wait_timeouts", formatNumber),
    column(t.timeWaited, "wait_ms", formatMeasured),
    column(t.timeHeld, "held_ms", formatMeasured),
    column(t.cost, "cost", formatNumber),
  ];
  return (
    <Card title={t.heaviestGroups}>
      <Table columns={columns} rows={data.heaviest_groups} rowKey="group" pageSize={5} />
      <footer>{[t.heaviestHint, data.groups_overflow && t.groupsOverflow].filter(Boolean).join(t.sentenceGap)}</footer>
    </Card>
  );
}

const TONES = {
  expired: "warning",
  released: "danger",
  deleted: "danger",
  restored: "danger",
  redis_restored: "danger",
};

function eventType({ type, paused_ms }) {
  const shown = type === "paused" && !paused_ms ? "resumed" : type;
  return <Badge tone={TONES[type]}>{t.eventTypes[shown] ?? type}</Badge>;
}

/** Formats a change of a setting, as in "Capacity 4 → 8". */
function changeText({ setting, from, to }) {
  const format = (value) => {
    if (value < 0) return t.off;
    return setting.endsWith("_ms") ? durationText(value) : formatNumber(value);
  };
  const label = t.setting[setting] ?? setting;
  return from < 0 ? `${label} ${format(to)}` : `${label} ${format(from)} → ${format(to)}`;
}

/** Reports whether an event is the departure of a waiter that has asked for a lower capacity. */
export const isWithdrawal = ({ waiting, changes }) => Boolean(waiting) && changes[0].to > changes[0].from;

/** Says what the holder of an event has done. */
function holderText(event) {
  const { type, holder, permits, held_ms, waiting } = event;
  const name = clientName(event);
  if (isWithdrawal(event)) return t.event.capacityWithdrawn(name, event.changes[0].from);
  if (!holder) return undefined;
  if (type === "client_capacity") return waiting ? t.event.capacityAwaited(name) : t.event.capacitySet(name);

  // Redis has no start time for a raw holder.
  return t.event.grant(name, permits, held_ms > 0 ? formatDuration(held_ms) : undefined);
}

/** Describes an event, apart from its time and type. */
export function eventText(event) {
  const { type, holder, label, group, lease_reason, paused_ms, changes = [], user } = event;
  const parts = [
    holderText(event),
    lease_reason === "max_hold" && t.event.maxHold,
    // Equal jobs have the same label, so only the ID tells them apart.
    holder && holder !== clientName(event) && t.event.holderID(holder),
    label && label !== clientName(event) && quote(label),
    type === "redis_restored" && t.event.redisRestored,
    (group || (group === "" && holder === undefined)) && t.event.group(groupName(event)),
    paused_ms > 0 && t.event.pausedFor(formatDuration(paused_ms)),
    // Another waiter may still ask for that capacity, so it need not change.
    ...(isWithdrawal(event) ? [] : changes.map(changeText)),
    // Without ACL users, every client is the user "default", so that name says nothing.
    user && user !== "default" && t.event.by(user),
  ];
  return parts.filter(Boolean).join(" · ");
}

/** Says why there are no events to show. */
function noEventsText({ data, error }) {
  if (!data) return error?.status ? error.message : t.loading;
  if (["off", "no_match"].includes(data.recording)) return t.eventsNotRecorded;

  // Beyond --metrics-limit, the events of other semaphores can push out those of this one.
  const mayBeIncomplete = data.missed_ms || data.recording === "limit";
  return mayBeIncomplete ? t.noEventsReceived : t.noEvents(formatMoment(data.since_ms));
}

/** Several servers can report the same restore. */
function isRepeat({ type, time_ms }, previous) {
  return type === "redis_restored" && previous?.type === type && time_ms - previous.time_ms < SAME_RESTORE_MS;
}

export function Events({ history }) {
  const { data, stale } = history;
  const events = (data?.events ?? [])
    .map((event, index) => ({ ...event, index }))
    .filter((event, i, all) => !isRepeat(event, all[i - 1]))
    .reverse();
  const when = ({ time_ms }) => (
    <>
      {formatTime(time_ms)} {!stale && <span class="muted">{t.ago(formatDuration(data.now_ms - time_ms))}</span>}
    </>
  );
  const columns = [
    { label: t.time, kind: "wide long", cell: when },
    { label: t.eventType, kind: "medium", cell: eventType },
    { label: t.details, kind: "full text", cell: eventText },
  ];
  const omitted = Object.entries(data?.omitted_events ?? {}).map(([type, n]) => [t.eventTypes[type] ?? type, n]);
  const notes = [
    omitted.length > 0 && t.omittedEvents(omitted),
    data?.missed_ms && t.missedEvents(formatMoment(data.missed_ms)),
  ].filter(Boolean);
  return (
    <Card title={t.events}>
      {events.length > 0 ? (
        <Table columns={columns} rows={events} rowKey="index" pageSize={5} />
      ) : (
        <Empty>{noEventsText(history)}</Empty>
      )}
      {notes.length > 0 && <footer>{notes.join(t.sentenceGap)}</footer>}
    </Card>
  );
}
