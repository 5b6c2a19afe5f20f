import * as api from "../api.js";
import { Banner, Empty, Heading, Name, Polled, Search, Stat, Usage } from "../components/basics.jsx";
import { Status } from "../components/Status.jsx";
import { largest, Table } from "../components/Table.jsx";
import { POLL_INTERVAL_MS, usePoll, useRemembered } from "../hooks.js";
import { formatDuration, formatMoment, formatNumber, language, NONE, t } from "../i18n.js";
import { contains } from "../search.js";
import * as actions from "./actions.jsx";

const collator = new Intl.Collator(language, { numeric: true });
const byName = (a, b) => collator.compare(a.name, b.name);

/**
 * The longest wait comes first, then a pause. Waits count in whole seconds, so that the short ones of a healthy
 * semaphore do not shuffle the rows. The age is -1 if the queue is too long to tell, which is the most urgent.
 */
function urgency({ waiters, oldest_wait_ms, paused_ms }) {
  if (oldest_wait_ms < 0) return Number.MAX_SAFE_INTEGER;
  if (waiters > 0) return 2 + Math.floor(oldest_wait_ms / 1000);
  return paused_ms > 0 ? 1 : 0;
}

const COLUMNS = [
  {
    label: t.name,
    kind: "name",
    cell: (s) => (
      <a href={s.path.replace("/v1", "#")}>
        <Name text={s.name} />
      </a>
    ),
    compare: byName,
    order: "ascending",
  },
  { label: t.status, kind: "long", cell: (s) => <Status semaphore={s} /> },
  {
    label: t.usage,
    kind: "bar",
    cell: (s) => <Usage used={s.in_use} capacity={s.capacity} />,
    compare: largest((s) => s.in_use / Math.max(1, s.capacity)),
  },
  { label: t.waiters, kind: "number", cell: (s) => formatNumber(s.waiters), compare: largest((s) => s.waiters) },
  {
    label: t.longestWait,
    kind: "number medium",
    cell: (s) => (s.waiters && s.oldest_wait_ms >= 0 ? formatDuration(s.oldest_wait_ms) : NONE),
    compare: largest(urgency),
  },
];

/** The server reads every semaphore, and every slot of a Redis Cluster. So a long list is updated less often. */
const intervalAfter = ({ semaphores, pages }) => POLL_INTERVAL_MS * Math.max(1, semaphores.length / 1000, pages / 10);

export function Semaphores({ session, health, open }) {
  const poll = usePoll(api.listSemaphores, intervalAfter);
  const [filter, setFilter] = useRemembered("filter", "");
  const create = actions.create(session.mode);
  return (
    <>
      <Heading title={t.semaphores}>
        <div class="row end">
          <Search label={t.filter} text={filter} onSearch={setFilter} />
          {session.permissions.includes(create.permission) && (
            <button onClick={() => open(create)}>{t.newSemaphore}</button>
          )}
        </div>
      </Heading>
      {health?.last_loss && <Loss {...health.last_loss} />}
      <Polled poll={poll}>{(list) => <List {...list} filter={filter.trim()} />}</Polled>
    </>
  );
}

/** After this time, a loss of data is no longer news. */
const LOSS_SHOWN_MS = 24 * 3_600_000;

/** The server gives no counts to a user who may see only some semaphores. */
function Loss({ time_ms, semaphores, holders = 0, unrestored }) {
  if (Date.now() - time_ms > LOSS_SHOWN_MS) return null;
  const sentences = [
    t.loss.noticed(formatMoment(time_ms)),
    semaphores ? t.loss.restored(semaphores, holders) : t.loss.restoredSome,
    unrestored && t.loss.unrestored(unrestored),
  ];
  return <Banner tone={unrestored ? "danger" : "muted"}>{sentences.filter(Boolean).join(t.sentenceGap)}</Banner>;
}

const DEMO = "demo";
const DEMO_PERMISSIONS = ["sem.create", "sem.acquire", "sem.renew", "sem.release"];

/** The page must not show the password, and the shell must not keep it in its history. Only bash is sure to have -s. */
const ASK_PASSWORD = `SEMSERVER_PASSWORD="$(bash -c 'IFS= read -rsp "Password: " p; echo >&2; printf %s "$p"')"`;

const shellWord = (text) => (/^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

/** Shows a command that runs a job on this server, if the user may run it. */
function FirstJob() {
  const { data } = usePoll(() => api.whoamiOn(DEMO));
  if (!data) return null;
  const { client_address = "", client_tls, user, anonymous, permissions, some_groups } = data;
  if (some_groups || !DEMO_PERMISSIONS.every((needed) => permissions.includes(needed))) return t.noVisibleSemaphores;

  // If the server listens on all interfaces, the name by which the browser has reached it is the best guess.
  const address = client_address.replace(/^(0\.0\.0\.0|\[::\])(?=:)/, location.hostname);
  const words = [
    !anonymous && ASK_PASSWORD,
    "semctl run",
    address && `--addr ${shellWord(address)}`,
    client_tls && "--tls",
    user !== "default" && `--user ${shellWord(user)}`,
    `--sem ${DEMO} --capacity 2 -- sleep 20`,
  ];
  return (
    <>
      {t.noSemaphoresHint}
      <code>{words.filter(Boolean).join(" ")}</code>
    </>
  );
}

function List({ semaphores, truncated, filter }) {
  if (semaphores.length === 0) {
    return (
      <div class="card">
        <Empty title={t.noSemaphores}>
          <FirstJob />
        </Empty>
      </div>
    );
  }
  const rows = semaphores.filter((s) => contains(s.name, filter)).sort(byName);
  const queued = rows.filter((s) => s.waiters > 0);
  const longestWait = Math.max(0, ...queued.map((s) => s.oldest_wait_ms));
  const knowsLongestWait = queued.length > 0 && queued.every((s) => s.oldest_wait_ms >= 0);
  const tone = queued.length > 0 && "warning";
  return (
    <>
      {truncated && <Banner tone="muted">{t.truncated(formatNumber(semaphores.length))}</Banner>}
      <dl class="card stats">
        <Stat label={t.semaphores}>{formatNumber(rows.length)}</Stat>
        <Stat label={t.withWaiters} tone={tone}>
          {formatNumber(queued.length)}
        </Stat>
        <Stat label={t.waiters} tone={tone}>
          {formatNumber(queued.reduce((sum, s) => sum + s.waiters, 0))}
        </Stat>
        <Stat label={t.longestWait} tone={tone}>
          {knowsLongestWait ? formatDuration(longestWait) : NONE}
        </Stat>
      </dl>
      <div class="card">
        {rows.length ? (
          <Table
            rememberAs="semaphores"
            columns={COLUMNS}
            rows={rows}
            rowKey="path"
            sortedBy={t.longestWait}
            pageSize={50}
          />
        ) : (
          <Empty>{t.noMatch}</Empty>
        )}
      </div>
    </>
  );
}
