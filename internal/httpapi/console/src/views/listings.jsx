// The tables of one semaphore. Durations in their rows are relative to `time`. `button` renders the button of an action.
import * as api from "../api.js";
import { Badge, Card, Clock, Empty, Name, Polled, Search, Usage } from "../components/basics.jsx";
import { largest, Table } from "../components/Table.jsx";
import { usePoll, useRemembered, useSettled } from "../hooks.js";
import { formatDuration, formatNumber, NONE, t } from "../i18n.js";
import { clientName, groupName, groupReason, hasAge, lockout, looksStuck } from "../reasons.js";
import { bucketWithBurst, durationText } from "../settings.js";
import * as actions from "./actions.jsx";

/** A client that waits without a timeout asks for the longest wait, which is 100 years. */
const ENDLESS_MS = 50 * 365 * 24 * 3600 * 1000;

const CLIENT = {
  label: t.name,
  kind: "name",
  cell: (row) => (
    <>
      <Name text={clientName(row)} />
      {row.label && (
        <small class="muted">
          <Name text={clientName(row) === row.label ? row.holder : row.label} />
        </small>
      )}
    </>
  ),
};
const GROUP = { label: t.group, kind: "wide text", cell: (row) => <Name text={groupName(row)} /> };
const PERMITS = { label: t.permits, kind: "number short", cell: (row) => formatNumber(row.permits) };
const COST = { label: t.cost, kind: "number short", cell: (row) => formatNumber(row.cost) };

/** Shows the holders, the queue and, if listGroups is set, the groups. A search shows only the matching rows. */
export function Clients(props) {
  const { holders, waiters, groups = [], semaphore, listGroups } = props;
  const [typed, setTyped] = useRemembered("search", "");
  const text = useSettled(typed.trim());
  if (!holders && !waiters && !listGroups) return null;

  const rows = [...(holders ?? []), ...(waiters ?? [])];
  const shared = {
    ...props,
    grouped: groups.some((group) => group.group) || rows.some((row) => row.group),
    costed: [semaphore, ...groups].some((owner) => owner.budget > 0) || rows.some((row) => row.cost > 1),
    positions: positionsOf(waiters ?? []),
  };
  return (
    <>
      <div class="toolbar row">
        <h2>{listGroups ? t.groupsAndClients : t.whoHasIt}</h2>
        <Search label={t.search} text={typed} onSearch={setTyped} />
      </div>
      <div class="stack">
        {!text && listGroups && <Groups {...props} />}
        {text && shared.grouped && props.groups && <MatchingGroups key={`group ${text}`} text={text} {...props} />}
        {text ? <Matches key={text} text={text} {...shared} /> : <Both {...shared} />}
      </div>
    </>
  );
}

/** The server searches, because the page has only the first rows of each listing. */
function Matches({ text, ...props }) {
  const listings = ["holders", "waiters"].filter((listing) => props[listing]);
  const poll = usePoll(() => api.search(props.semaphore.path, listings, text));
  return <Polled poll={poll}>{(found) => <Both {...props} {...found} />}</Polled>;
}

function MatchingGroups({ text, ...props }) {
  const poll = usePoll(() => api.searchGroups(props.semaphore.path, text));
  return (
    <Polled poll={poll}>
      {({ groups, incomplete }) => (
        <Groups {...props} groups={groups} search={{ text, incomplete: incomplete.groups }} />
      )}
    </Polled>
  );
}

function Both(props) {
  return (
    <>
      {props.holders && <Holders {...props} />}
      {props.waiters && <Queue {...props} />}
    </>
  );
}

/** Maps the holder of each waiter to its position in its group. waiters must be the start of the queue. */
function positionsOf(waiters) {
  const lengths = new Map();
  const positions = new Map();
  for (const { holder, group } of waiters) {
    lengths.set(group, (lengths.get(group) ?? 0) + 1);
    positions.set(holder, lengths.get(group));
  }
  return positions;
}

/** Formats slots as in "0–2, 7". A holder that uses Redis directly has none. */
const slotsText = (slots) => slots.map(({ first, last }) => (first === last ? first : `${first}–${last}`)).join(", ");

function Holders({ semaphore, holders, incomplete, time, grouped, costed, may, button }) {
  function held(row) {
    if (!hasAge(row)) return NONE;
    const clock = <Clock since={time - row.held_ms} />;
    return looksStuck(semaphore, row) ? <Badge tone="warning">{clock}</Badge> : clock;
  }
  const columns = [
    CLIENT,
    grouped && GROUP,
    PERMITS,
    { label: t.slots, kind: "number", cell: (row) => <Name text={slotsText(row.slots) || NONE} /> },
    costed && COST,
    { label: t.token, kind: "wide medium optional muted", cell: (row) => <code>{row.token}</code> },
    { label: t.held, kind: "number", cell: held, compare: largest((row) => row.held_ms) },
    {
      label: t.expiresIn,
      kind: "number",
      cell: (row) => (row.remaining_ms < 0 ? t.never : <Clock until={time + row.remaining_ms} />),
    },
    may("sem.release") && {
      label: t.actions,
      kind: "action",
      cell: (row) => button(actions.release(semaphore, row), t.release, row.holder),
    },
  ];
  return (
    <Listing
      title={t.holders}
      empty={t.noHolders}
      columns={columns}
      rows={holders}
      sortedBy={t.held}
      total={semaphore.holders}
      search={incomplete && { incomplete: incomplete.holders }}
    />
  );
}

function Queue({ semaphore, waiters, incomplete, positions, time, grouped, costed, may, button }) {
  const columns = [
    CLIENT,
    grouped && GROUP,
    { label: t.position, kind: "number short", cell: (row) => positions.get(row.holder) ?? NONE },
    PERMITS,
    costed && COST,
    {
      label: t.priority,
      kind: "number short",
      cell: (row) => (row.priority_ms ? durationText(row.priority_ms) : NONE),
    },
    { label: t.waited, kind: "number", cell: (row) => <Clock since={time - row.waited_ms} /> },
    {
      label: t.timesOutIn,
      kind: "number",
      cell: (row) => (row.remaining_ms > ENDLESS_MS ? t.never : <Clock until={time + row.remaining_ms} />),
    },
    may("sem.cancel") && {
      label: t.actions,
      kind: "action",
      cell: (row) => button(actions.cancel(semaphore, row), t.cancel, row.holder),
    },
  ];
  return (
    <Listing
      title={t.queue}
      aside={grouped && t.queueHint}
      empty={t.noWaiters}
      columns={columns}
      rows={waiters}
      total={semaphore.waiters}
      search={incomplete && { incomplete: incomplete.waiters }}
    />
  );
}

/** Returns the wait reason of a group, or undefined. A group can be blocked even if it has no waiters. */
function blockedBy(group) {
  if (group.waiters > 0) return group.wait_reason;
  return lockout(group) ?? (group.limit === 0 ? "group_limit" : undefined);
}

/** Lists groups. `search` is set if the groups are the result of a search. */
function Groups({ semaphore, groups, search, may, button }) {
  function reason(row) {
    const wait_reason = blockedBy(row);
    if (!wait_reason) return NONE;
    const awaitsRefill = lockout(row) && row.next_start_ms > row.paused_ms;
    return (
      <>
        <span class="warning">{groupReason(semaphore, { ...row, wait_reason })}</span>
        {awaitsRefill && <div>{t.cause.nextGrant(formatDuration(row.next_start_ms))}</div>}
      </>
    );
  }
  function buttons(row) {
    const toggle = actions.togglePause(semaphore, row);
    return (
      <>
        {button(toggle, toggle.verb, groupName(row))}{" "}
        {button(actions.editGroup(semaphore, row), t.edit, groupName(row))}
      </>
    );
  }
  function limits(row) {
    const parts = [
      row.weight !== 1 && `${t.setting.weight} ${row.weight}`,
      row.rate > 0 && `${t.setting.rate} ${bucketWithBurst(row, "rate")}`,
      row.budget > 0 && `${t.setting.budget} ${bucketWithBurst(row, "budget")}`,
      row.budget > 0 && `${t.budgetAvailable} ${formatNumber(row.budget_available)}`,
    ].filter(Boolean);
    return parts.length > 0 ? parts.map((part) => <div>{part}</div>) : NONE;
  }
  function usage({ in_use, limit }) {
    if (limit >= 0) return <Usage used={in_use} capacity={limit} />;
    return <Usage used={in_use} capacity={semaphore.capacity} limit={t.noLimit} />;
  }
  const columns = [
    { ...GROUP, kind: "name" },
    { label: t.usageOfLimit, kind: "bar", cell: usage },
    {
      label: t.waiters,
      kind: "number short",
      cell: (row) => formatNumber(row.waiters),
      compare: largest((row) => row.waiters),
    },
    { label: t.waitReason, kind: "wide text", cell: reason },
    { label: t.settings, kind: "wide long text", cell: limits },
    (may("sem.group") || may("sem.pause")) && { label: t.actions, kind: "action medium", cell: buttons },
  ];

  const add = button(actions.addGroup(semaphore), t.addGroup);
  const empty = search?.incomplete ? t.noMatchSoFar : t.noSuchGroup;
  if (groups.length === 0) return <Listing title={t.groups} aside={add} empty={empty} rows={groups} />;

  // The groups that wait come first, and then those that are locked out. The rest of the order is by name, so that rows
  // stay where they are. The exact match of a search precedes all others.
  const urgency = (group) => (group.waiters > 0 ? 2 : lockout(group) ? 1 : 0);
  const isExact = (group) => group.group === search?.text;
  const rows = groups.toSorted(
    (a, b) => isExact(b) - isExact(a) || urgency(b) - urgency(a) || a.group.localeCompare(b.group),
  );
  return (
    <Listing
      title={t.groups}
      aside={add}
      columns={columns}
      rows={rows}
      rowKey="group"
      total={semaphore.groups}
      search={search}
    />
  );
}

/** search is given if rows are the result of one. It is incomplete if the server has more rows to look at. */
function Listing({ title, aside, empty, rows, total, search, rowKey = "holder", ...table }) {
  const truncated = search ? search.incomplete : total > rows.length;
  if (search) aside = search.incomplete ? t.someMatches(rows.length) : t.matches(rows.length);
  if (search) empty = search.incomplete ? t.noMatchSoFar : t.noSearchMatch;
  return (
    <Card title={title} count={total} aside={aside}>
      {rows.length ? <Table rows={rows} rowKey={rowKey} truncated={truncated} {...table} /> : <Empty>{empty}</Empty>}
    </Card>
  );
}
