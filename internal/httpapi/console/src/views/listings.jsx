// The tables of one semaphore. Durations in their rows are relative to `time`.
import { Card, Clock, Empty, Name, Usage } from "../components/basics.jsx";
import { Table } from "../components/Table.jsx";
import { formatNumber, formatRate, formatSetting, t } from "../i18n.js";

const HOLDER = { label: t.holder, kind: "name", cell: (row) => <Name text={row.holder} /> };
const LABEL = { label: t.label, kind: "wide muted", cell: (row) => <Name text={row.label} /> };
const GROUP = { label: t.group, cell: (row) => <Name text={row.group || t.defaultGroup} /> };
const PERMITS = { label: t.permits, kind: "number", cell: (row) => formatNumber(row.permits) };
const COST = { label: t.cost, kind: "number", cell: (row) => formatNumber(row.cost) };
const PRIORITY = { label: t.priority, kind: "number", cell: (row) => formatSetting(row.priority_ms) };

/** Fills a cell that has no value. */
const NONE = "–";

export function Holders({ rows, total, time, grouped, budgeted, onRelease }) {
  const releaseButton = (grant) => (
    <button class="small" aria-label={`${t.release} ${grant.holder}`} onClick={() => onRelease(grant)}>
      {t.release}
    </button>
  );
  const columns = [
    HOLDER,
    LABEL,
    grouped && GROUP,
    { label: t.token, kind: "wide medium muted", cell: (row) => <code>{row.token}</code> },
    PERMITS,
    budgeted && COST,
    { label: t.held, kind: "number", cell: (row) => <Clock since={time - row.held_ms} /> },
    {
      label: t.expiresIn,
      kind: "number",
      cell: (row) => (row.remaining_ms < 0 ? t.never : <Clock until={time + row.remaining_ms} />),
    },
    onRelease && { label: t.actions, kind: "action", cell: releaseButton },
  ];
  const oldestFirst = rows.toSorted((a, b) => a.token - b.token);
  return <Listing title={t.holders} empty={t.noHolders} columns={columns} rows={oldestFirst} total={total} />;
}

export function Queue({ rows, total, time, grouped, budgeted }) {
  const lengths = new Map();
  const numbered = rows.map((row) => {
    const position = (lengths.get(row.group) ?? 0) + 1;
    lengths.set(row.group, position);
    return { ...row, position };
  });
  const columns = [
    { label: t.position, kind: "position muted", cell: (row) => row.position },
    HOLDER,
    LABEL,
    grouped && GROUP,
    PERMITS,
    budgeted && COST,
    rows.some((row) => row.priority_ms > 0) && PRIORITY,
    { label: t.waited, kind: "number", cell: (row) => <Clock since={time - row.waited_ms} /> },
    { label: t.timesOutIn, kind: "number", cell: (row) => <Clock until={time + row.remaining_ms} /> },
  ];
  const aside = grouped && t.queueHint;
  return <Listing title={t.queue} aside={aside} empty={t.noWaiters} columns={columns} rows={numbered} total={total} />;
}

export function Groups({ rows, total, capacity, time }) {
  // Few groups have these values, so a column appears only if a row has one.
  const optional = (field, label, cell, kind = "medium") =>
    rows.some((row) => row[field] > 0) && { label, kind, cell: (row) => (row[field] > 0 ? cell(row) : NONE) };
  const columns = [
    { ...GROUP, kind: "name" },
    {
      label: t.usage,
      kind: "bar",
      cell: (row) => <Usage used={row.in_use} capacity={row.limit < 0 ? capacity : row.limit} />,
    },
    { label: t.waiters, kind: "number", cell: (row) => formatNumber(row.waiters) },
    optional("waiters", t.waitReason, (row) => t.waitReasons[row.wait_reason] ?? NONE),
    { label: t.limit, kind: "number", cell: (row) => (row.limit < 0 ? t.noLimit : formatNumber(row.limit)) },
    { label: t.weight, kind: "number", cell: (row) => row.weight },
    optional("rate", t.rate, (row) => formatRate(row.rate, row.rate_period_ms)),
    optional("budget", t.budget, (row) => formatRate(row.budget, row.budget_period_ms)),
    optional("paused_ms", t.pauseEndsIn, (row) => <Clock until={time + row.paused_ms} />, "number"),
  ];
  const byName = rows.toSorted((a, b) => a.group.localeCompare(b.group));
  return <Listing title={t.groups} columns={columns} rows={byName} rowKey="group" total={total} />;
}

function Listing({ title, aside, empty, columns, rows, total, rowKey = "holder" }) {
  return (
    <Card title={title} count={total} aside={aside}>
      {rows.length ? (
        <Table columns={columns} rows={rows} rowKey={rowKey} truncated={total > rows.length} />
      ) : (
        <Empty>{empty}</Empty>
      )}
    </Card>
  );
}
