import { useState } from "preact/hooks";
import * as api from "../api.js";
import { Banner, Empty, Heading, Name, PollStatus, Stat, Usage } from "../components/basics.jsx";
import { Status } from "../components/Status.jsx";
import { Table } from "../components/Table.jsx";
import { record, samplesOf } from "../history.js";
import { POLL_INTERVAL_MS, usePoll } from "../hooks.js";
import { formatDuration, formatNumber, language, t } from "../i18n.js";

const collator = new Intl.Collator(language, { numeric: true });
const largest = (value) => (a, b) => value(b) - value(a);

const COLUMNS = [
  {
    label: t.name,
    kind: "name",
    cell: (s) => (
      <a href={s.path.replace("/v1", "#")}>
        <Name text={s.name} />
      </a>
    ),
    compare: (a, b) => collator.compare(a.name, b.name),
    order: "ascending",
  },
  {
    label: t.usage,
    kind: "bar",
    cell: (s) => <Usage used={s.in_use} capacity={s.capacity} />,
    compare: largest((s) => s.in_use / Math.max(1, s.capacity)),
  },
  { label: t.status, kind: "medium", cell: (s) => <Status semaphore={s} /> },
  { label: t.waiters, kind: "number", cell: (s) => formatNumber(s.waiters), compare: largest((s) => s.waiters) },
  {
    label: t.longestWait,
    kind: "number medium",
    cell: (s) => (s.waiters ? formatDuration(s.oldest_wait_ms) : "–"),
    compare: largest((s) => s.oldest_wait_ms),
  },
];

async function load() {
  const data = await api.listSemaphores();
  // Semaphores that stay idle get no history, to save memory.
  record(data.semaphores.filter((s) => s.in_use > 0 || s.waiters > 0 || samplesOf(s.path).length > 0));
  return data;
}

/** The server reads every semaphore in the list, so a long list is updated less often. */
const intervalAfter = ({ semaphores }) => POLL_INTERVAL_MS * Math.max(1, semaphores.length / 1000);

export function Semaphores() {
  const poll = usePoll(load, intervalAfter);
  const [filter, setFilter] = useState("");
  return (
    <>
      <Heading title={t.semaphores}>
        <input
          class="end"
          type="search"
          placeholder={t.filter}
          aria-label={t.filter}
          onInput={(event) => setFilter(event.target.value.toLowerCase())}
        />
      </Heading>
      <PollStatus poll={poll} />
      {poll.data?.truncated && <Banner tone="muted">{t.truncated(formatNumber(poll.data.semaphores.length))}</Banner>}
      {poll.data && <List semaphores={poll.data.semaphores} filter={filter} />}
    </>
  );
}

function List({ semaphores, filter }) {
  if (semaphores.length === 0) {
    return (
      <div class="card">
        <Empty title={t.noSemaphores}>
          {t.noSemaphoresHint}
          <code>semctl run --sem demo --capacity 2 -- sleep 20</code>
        </Empty>
      </div>
    );
  }
  const rows = semaphores.filter((s) => s.name.toLowerCase().includes(filter));
  const total = (field) => formatNumber(rows.reduce((sum, s) => sum + s[field], 0));
  const longestWait = Math.max(0, ...rows.map((s) => s.oldest_wait_ms));
  return (
    <>
      <dl class="card stats">
        <Stat label={t.semaphores}>{formatNumber(rows.length)}</Stat>
        <Stat label={t.inUse}>{total("in_use")}</Stat>
        <Stat label={t.waiters}>{total("waiters")}</Stat>
        <Stat label={t.longestWait}>{longestWait ? formatDuration(longestWait) : "–"}</Stat>
      </dl>
      <div class="card">
        {rows.length ? <Table columns={COLUMNS} rows={rows} rowKey="path" pageSize={50} /> : <Empty>{t.noMatch}</Empty>}
      </div>
    </>
  );
}
