import { useEffect, useState } from "preact/hooks";
import { formatDuration, formatNumber, t } from "../i18n.js";

/** The heading of a view. It also sets the title of the tab. */
export function Heading({ title, children }) {
  useEffect(() => {
    document.title = `${title} · semserver`;
  }, [title]);
  return (
    <div class="heading row">
      <h1>{title}</h1>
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
        <div class="end muted">{aside}</div>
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
    <p class={`banner ${tone}`} role="alert">
      {children}
    </p>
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

export function Stat({ label, children }) {
  return (
    <div>
      <dt>{label}</dt>
      <dd>{children}</dd>
    </div>
  );
}

/** Text that a client chose. It may be too long for its cell, or change the writing direction. */
export function Name({ text }) {
  return <bdi title={text}>{text}</bdi>;
}

export function Usage({ used, capacity }) {
  const percent = Math.min(100, (100 * used) / Math.max(1, capacity));
  return (
    <div class="usage">
      <div class="track">
        <div class="fill" style={{ width: `${percent}%` }} />
      </div>
      <span>
        {formatNumber(used)} <span class="muted">/ {formatNumber(capacity)}</span>
      </span>
    </div>
  );
}

/** A duration that runs between polls: up since a timestamp, or down until one. */
export function Clock({ since, until }) {
  const read = () => formatDuration(until ? until - Date.now() : Date.now() - since);
  const [, setShown] = useState();
  useEffect(() => {
    const timer = setInterval(() => setShown(read()), 250);
    return () => clearInterval(timer);
  }, [since, until]);
  return <span role="timer">{read()}</span>;
}

/** Explains why a poll has no current data. It renders nothing while all is well. */
export function PollStatus({ poll: { data, error } }) {
  if (!error) return !data && <Empty>{t.loading}</Empty>;
  if (error.status < 500) return <Banner>{error.message}</Banner>;
  return (
    <Banner tone="warning">
      <strong>{t.reconnecting}</strong> {data && t.stale} {error.status ? error.message : t.unreachable}
    </Banner>
  );
}
