import * as api from "../api.js";
import { Card, Clock, Empty, Heading, Polled, Stat } from "../components/basics.jsx";
import { Status } from "../components/Status.jsx";
import { usePoll } from "../hooks.js";
import { formatMeasured, formatNumber, NONE, t } from "../i18n.js";
import { averageHold } from "../reasons.js";
import { bucketText, semaphoreSettings, toForm } from "../settings.js";
import * as actions from "./actions.jsx";
import { Causes } from "./Causes.jsx";
import { Charts, Events, HeaviestGroups, useHistory } from "./history.jsx";
import { Clients } from "./listings.jsx";

export function Semaphore({ path, session, open }) {
  const poll = usePoll(() => api.overview(path));
  const history = useHistory(path);
  const deleted = poll.error?.code === "NOSEM";
  if (poll.error?.code === "NOPERM") return <Absent title={t.mayNotSee(nameIn(path))} hint={t.mayNotSeeHint} />;

  // The history is still there when the semaphore is gone, or cannot be read.
  const onlyHistory = deleted || (poll.stale && !poll.data);
  const remembered = history.data?.samples.length > 0 || history.data?.events.length > 0;
  return (
    <>
      {deleted ? (
        <Absent title={t.notFound(nameIn(path))} hint={t.notFoundHint} />
      ) : (
        <Polled poll={poll}>
          {(overview) => (
            <Overview overview={overview} stale={poll.stale} history={history} session={session} open={open} />
          )}
        </Polled>
      )}
      {onlyHistory && remembered && (
        <>
          {!deleted && <Heading title={nameIn(path)} />}
          <Charts history={history} name={nameIn(path)} session={session} interrupted />
          <Events history={history} />
        </>
      )}
    </>
  );
}

/** Unlike decodeURIComponent, this accepts bytes that are not UTF-8. */
const nameIn = (path) =>
  new URLSearchParams(`name=${path.split("/").at(-1).replace(/[+&]/g, encodeURIComponent)}`).get("name");

function Absent({ title, hint }) {
  return (
    <div class="card">
      <Empty>
        <Heading title={title} />
        {hint}
        <a href="#/">{t.back}</a>
      </Empty>
    </div>
  );
}

function Overview({ overview, stale, history, session, open }) {
  const { semaphore, groups, permissions, time } = overview;
  const { mode } = session;
  const may = (permission) => permissions.includes(permission);

  // A button in a row has the row's name in its accessible name.
  const button = (action, text = action.verb, rowName) =>
    may(action.permission) && (
      <button class={action.tone} aria-label={rowName && `${text} ${rowName}`} onClick={() => open(action)}>
        {text}
      </button>
    );

  // Every busy semaphore has the default group. It is listed only if it has company, or something of its own.
  const isPlain = (g) => g.group === "" && g.limit < 0 && g.weight === 1 && g.rate < 0 && g.budget < 0 && !g.paused_ms;
  const grouped = groups && !groups.every(isPlain);

  return (
    <>
      <Heading title={semaphore.name}>
        <Status semaphore={semaphore} groups={groups} />
        <div class="row end">
          {button(actions.edit(semaphore, mode), t.editSettings)}
          {semaphore.capacity_source === "operator" && button(actions.resetCapacity(semaphore))}
          {!grouped && mode !== "redis" && button(actions.addGroup(semaphore), t.addGroup)}
          {button(actions.togglePause(semaphore))}
          {button(actions.remove(semaphore, may("sem.delete|force")))}
        </div>
      </Heading>
      <Causes overview={overview} history={history.data} mode={mode} button={button} />
      <Stats {...semaphore} time={time} />
      <Clients {...overview} listGroups={grouped} may={may} button={button} />
      <Charts history={history} name={semaphore.name} session={session} interrupted={stale} />
      <HeaviestGroups history={history} />
      <div class="split">
        <Events history={history} />
        <Details semaphore={semaphore} mode={mode} />
      </div>
    </>
  );
}

function Stats({ in_use, capacity, capacity_source, available, waiters, oldest_wait_ms, time }) {
  const tone = waiters > 0 && "warning";
  return (
    <dl class="card stats">
      <Stat label={`${t.inUse} (${t.capacitySource[capacity_source] ?? capacity_source})`}>
        {formatNumber(in_use)} <span class="muted">/ {formatNumber(capacity)}</span>
      </Stat>
      <Stat label={t.available}>{formatNumber(available)}</Stat>
      <Stat label={t.waiters} tone={tone}>
        {formatNumber(waiters)}
      </Stat>
      <Stat label={t.longestWait} tone={tone}>
        {waiters && oldest_wait_ms >= 0 ? <Clock since={time - oldest_wait_ms} /> : NONE}
      </Stat>
    </dl>
  );
}

function Details({ semaphore, mode }) {
  const entry = (label, text) => (
    <>
      <dt>{label}</dt>
      <dd>{text}</dd>
    </>
  );
  const settings = toForm(semaphoreSettings(mode), semaphore);
  for (const name of ["rate", "budget", "group_rate", "group_budget"]) {
    settings[name] &&= bucketText(semaphore, name);
    settings[`${name}_burst`] = settings[name] && formatNumber(semaphore[`${name}_burst`]);
  }
  const hold = averageHold(semaphore);
  return (
    <Card title={t.details}>
      <dl class="facts">{Object.entries(settings).map(([name, text]) => text && entry(t.setting[name], text))}</dl>
      <dl class="facts">
        {semaphore.budget > 0 && entry(t.budgetAvailable, formatNumber(semaphore.budget_available))}
        {semaphore.quarantined > 0 && entry(t.quarantined, formatNumber(semaphore.quarantined))}
        {semaphore.missing > 0 && entry(t.missing, formatNumber(semaphore.missing))}
        {entry(t.grants, formatNumber(semaphore.grants_immediate + semaphore.grants_waited))}
        {hold !== undefined && entry(t.averageHold, formatMeasured(hold))}
        {entry(t.refused, formatNumber(semaphore.refused))}
        {entry(t.timeouts, formatNumber(semaphore.wait_timeouts))}
        {entry(t.expirations, formatNumber(semaphore.expirations))}
      </dl>
    </Card>
  );
}
