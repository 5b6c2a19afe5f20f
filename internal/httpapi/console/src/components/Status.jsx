import { t } from "../i18n.js";
import { Badge } from "./basics.jsx";

/** Says whether a semaphore grants permits now, and if not, why. */
export function Status({ semaphore: s }) {
  if (s.paused_ms > 0) return <Badge tone="danger">{t.paused}</Badge>;
  if (s.in_use > s.capacity) return <Badge tone="warning">{t.overCapacity}</Badge>;
  if (s.available === 0) return <Badge tone="warning">{t.full}</Badge>;
  if (s.wait_reason === "budget") return <Badge tone="warning">{t.budgetSpent}</Badge>;
  if (s.next_start_ms > 0) return <Badge tone="warning">{t.rateLimited}</Badge>;
  return s.in_use > 0 ? <Badge tone="good">{t.active}</Badge> : <Badge>{t.idle}</Badge>;
}
