import { useState } from "preact/hooks";
import * as api from "../api.js";
import { Card, Clock, Empty, Heading, PollStatus, Stat } from "../components/basics.jsx";
import { Chart } from "../components/Chart.jsx";
import { Confirm } from "../components/Confirm.jsx";
import { Status } from "../components/Status.jsx";
import { record, samplesOf } from "../history.js";
import { usePoll } from "../hooks.js";
import { formatNumber, formatRate, formatSetting, t } from "../i18n.js";
import * as actions from "./actions.jsx";
import { Groups, Holders, Queue } from "./listings.jsx";

async function load(path) {
  const data = await api.overview(path);
  record([data.semaphore]);
  return data;
}

export function Semaphore({ path }) {
  const poll = usePoll(() => load(path));
  if (poll.error?.code === "NOSEM") {
    return (
      <div class="card">
        <Empty>
          <Heading title={t.notFound} />
          {t.notFoundHint}
          <a href="#/">{t.back}</a>
        </Empty>
      </div>
    );
  }
  return (
    <>
      <PollStatus poll={poll} />
      {poll.data && <Overview {...poll.data} refresh={poll.refresh} />}
    </>
  );
}

function Overview({ semaphore, holders, waiters, groups, permissions, time, refresh }) {
  const [action, setAction] = useState();
  const may = (command) => permissions.includes(command);
  const grouped = [holders, waiters, groups].some((rows) => rows?.some((row) => row.group));
  const budgeted = semaphore.budget > 0 || groups?.some((group) => group.budget > 0);
  const shared = { time, grouped, budgeted };
  const button = (action) => (
    <button class={action.tone} onClick={() => setAction(action)}>
      {action.verb}
    </button>
  );
  const onRelease = may("sem.release") && ((grant) => setAction(actions.release(semaphore, grant)));
  const togglePause = semaphore.paused_ms > 0 ? actions.resume : actions.pause;

  function closeDialog() {
    setAction(null);
    refresh();
  }

  return (
    <>
      <Heading title={semaphore.name}>
        <Status semaphore={semaphore} />
        {semaphore.next_start_ms > 0 && (
          <span class="muted">
            {t.resumesIn} <Clock until={time + semaphore.next_start_ms} />
          </span>
        )}
        <div class="row end">
          {may("sem.resize") && button(actions.resize(semaphore))}
          {may("sem.pause") && button(togglePause(semaphore))}
          {may("sem.delete") && button(actions.remove(semaphore, may("sem.delete|force")))}
        </div>
      </Heading>
      <Stats {...semaphore} time={time} />
      <div class="split">
        <Chart samples={samplesOf(semaphore.path)} />
        <Details semaphore={semaphore} />
      </div>
      {groups && grouped && <Groups rows={groups} total={semaphore.groups} capacity={semaphore.capacity} time={time} />}
      {holders && <Holders rows={holders} total={semaphore.holders} {...shared} onRelease={onRelease} />}
      {waiters && <Queue rows={waiters} total={semaphore.waiters} {...shared} />}
      {action && <Confirm {...action} onClose={closeDialog} />}
    </>
  );
}

function Stats({ in_use, capacity, available, waiters, oldest_wait_ms, time }) {
  return (
    <dl class="card stats">
      <Stat label={t.inUse}>
        {formatNumber(in_use)} <span class="muted">/ {formatNumber(capacity)}</span>
      </Stat>
      <Stat label={t.available}>{formatNumber(available)}</Stat>
      <Stat label={t.waiters}>{formatNumber(waiters)}</Stat>
      <Stat label={t.longestWait}>{waiters ? <Clock since={time - oldest_wait_ms} /> : "–"}</Stat>
    </dl>
  );
}

function Details({ semaphore }) {
  const entry = (label, text) => (
    <>
      <dt>{label}</dt>
      <dd>{text}</dd>
    </>
  );
  // A setting that is off is -1.
  const fact = (label, value, format = formatNumber) => value >= 0 && entry(label, format(value));
  return (
    <Card title={t.details}>
      <dl class="facts">
        {semaphore.wait_reason !== "none" && entry(t.waitReason, t.waitReasons[semaphore.wait_reason])}
        {fact(t.lease, semaphore.lease_ms, formatSetting)}
        {fact(t.maxLease, semaphore.max_lease_ms, formatSetting)}
        {fact(t.maxHold, semaphore.max_hold_ms, formatSetting)}
        {fact(t.rate, semaphore.rate, (rate) => formatRate(rate, semaphore.rate_period_ms))}
        {fact(t.rateBurst, semaphore.rate_burst)}
        {fact(t.budget, semaphore.budget, (budget) => formatRate(budget, semaphore.budget_period_ms))}
        {fact(t.budgetBurst, semaphore.budget_burst)}
        {semaphore.budget > 0 && entry(t.budgetAvailable, formatNumber(semaphore.budget_available))}
        {fact(t.groupLimit, semaphore.group_limit)}
        {fact(t.maxWaiters, semaphore.max_waiters)}
        {fact(t.grants, semaphore.grants_immediate + semaphore.grants_waited)}
        {fact(t.timeouts, semaphore.wait_timeouts)}
        {fact(t.expirations, semaphore.expirations)}
        {semaphore.quarantined > 0 && fact(t.quarantined, semaphore.quarantined)}
      </dl>
    </Card>
  );
}
