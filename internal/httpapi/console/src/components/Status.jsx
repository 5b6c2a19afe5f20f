import { t } from "../i18n.js";
import { lockout } from "../reasons.js";
import { Badge } from "./basics.jsx";

/** Says whether a semaphore grants permits now, and if not, why. It is never green while a request waits. */
export function Status({ semaphore: s, groups = [] }) {
  if (s.paused_ms > 0) return <Badge tone="danger">{t.paused}</Badge>;
  if (s.waiters > 0) return <Badge tone="warning">{waitStatus(s)}</Badge>;
  if (s.available === 0) return <Badge tone="info">{fullStatus(s)}</Badge>;
  if (s.next_start_ms > 0) return <Badge tone="info">{t.throttled}</Badge>;

  const reason = groups.map(lockout).find(Boolean);
  if (reason) return <Badge tone="warning">{t.waitStatus[reason]}</Badge>;
  return s.in_use > 0 ? <Badge tone="good">{t.active}</Badge> : <Badge>{t.idle}</Badge>;
}

function waitStatus(s) {
  if (s.wait_reason !== "capacity") return t.waitStatus[s.wait_reason] ?? s.wait_reason;
  return s.available === 0 ? fullStatus(s) : t.tooFewFree;
}

function fullStatus({ in_use, capacity }) {
  if (capacity === 0) return t.stopped;
  if (in_use > capacity) return t.overCapacity;
  return in_use === capacity ? t.full : t.noneFree;
}
