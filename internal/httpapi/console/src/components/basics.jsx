import { useContext, useEffect, useState } from "preact/hooks";
import { StaleSince } from "../hooks.js";
import { formatDuration, formatNumber, formatTime, t } from "../i18n.js";
import { visible } from "../names.js";

/** The heading of a view. It also sets the title of the tab. */
export function Heading({ title, children }) {
  useEffect(() => {
    document.title = `${visible(title)} · semserver`;
  }, [title]);
  return (
    <div class="heading row">
      <h1>{visible(title)}</h1>
      {children}
    </div>
  );
}

export function Card({ title, count, aside, children }) {
  return (
    <section class="card" aria-label={title}>
      <header class="row">
        <h2>{title}</h2>
        {count > 0 && <Badge>{formatNumber(count)}</Badge>}
        <div class="row end muted">{aside}</div>
      </header>
      {children}
    </section>
  );
}

export function Badge({ tone = "muted", children }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}

export function Banner({ tone = "danger", children }) {
  return (
    <div class={`banner ${tone}`} role="alert">
      {children}
    </div>
  );
}

export function Empty({ title, children }) {
  return (
    <div class="empty">
      {title && <strong>{title}</strong>}
      {children}
    </div>
  );
}

export function Stat({ label, tone, children }) {
  return (
    <div>
      <dt>{label}</dt>
      <dd class={tone}>{children}</dd>
    </div>
  );
}

/** Text that a client chose. It may be too long for its cell, or change the writing direction. */
export function Name({ text }) {
  const shown = visible(text);
  return <bdi title={shown}>{shown}</bdi>;
}

/** A bar that is full at capacity. limit is the text for the capacity. */
export function Usage({ used, capacity, limit = formatNumber(capacity) }) {
  const percent = Math.min(100, (100 * used) / Math.max(1, capacity));
  return (
    <div class="usage">
      <div class="track">
        <div class={used >= capacity ? "fill full" : "fill"} style={{ width: `${percent}%` }} />
      </div>
      <span>
        {formatNumber(used)} <span class="muted">/ {limit}</span>
      </span>
    </div>
  );
}

export function Search({ label, text, onSearch }) {
  return (
    <input
      type="search"
      placeholder={label}
      aria-label={label}
      value={text}
      onInput={(event) => onSearch(event.target.value)}
    />
  );
}

/** A duration that runs between polls: up since a timestamp, or down until one. It stops while its data is stale. */
export function Clock({ since, until }) {
  const staleSince = useContext(StaleSince);
  function read() {
    const now = staleSince ?? Date.now();
    return formatDuration(until ? until - now : now - since);
  }
  const [, setShown] = useState();
  useEffect(() => {
    const timer = setInterval(() => setShown(read()), 250);
    return () => clearInterval(timer);
  }, [since, until, staleSince]);
  return <span role="timer">{read()}</span>;
}

/** Without an error, the request is only overdue. The server may be well, and wait for a leader or for Redis. */
function failureText(error) {
  if (!error) return t.overdue;
  return error.status ? t.serverSays(error.message) : t.unreachable;
}

/** Explains why a poll has no current data. It renders nothing while all is well. */
export function PollStatus({ poll: { data, error, stale } }) {
  if (!stale) return !data && <Empty>{t.loading}</Empty>;
  if (error?.code === "NOPERM") return <Banner>{t.forbidden}</Banner>;
  if (error?.status < 500) return <Banner>{t.serverSays(error.message)}</Banner>;
  return (
    <Banner tone="warning">
      <strong>{data ? t.stale(formatTime(data.time)) : t.noData}</strong> {failureText(error)} {t.retrying}
    </Banner>
  );
}

/** Shows the data of a poll, which children renders. Stale data loses its colors, and its clocks stop. */
export function Polled({ poll, children }) {
  const { data, stale } = poll;
  return (
    <>
      <PollStatus poll={poll} />
      {data && (
        <StaleSince.Provider value={stale ? data.time : undefined}>
          <div class={stale ? "stack stale" : "stack"}>{children(data)}</div>
        </StaleSince.Provider>
      )}
    </>
  );
}
