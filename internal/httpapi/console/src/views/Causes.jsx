import { formatDuration, formatNumber, t } from "../i18n.js";
import { causes } from "../reasons.js";
import * as actions from "./actions.jsx";
import { eventText, isWithdrawal } from "./history.jsx";

/** The table of groups has the reason of every group. */
const MAX_CAUSES = 3;

/** An older change is unlikely to be the cause. */
const RECENT_MS = 3_600_000;

/** Answers why requests wait, and offers the changes that would help. It renders nothing without a cause. */
export function Causes({ overview, history, mode, button }) {
  const { semaphore } = overview;
  const found = causes(overview, mode);
  if (found.length === 0) return null;

  function remedyButton({ edit, resume, release, cancel, group }) {
    if (release) return button(actions.release(semaphore, release), t.remedy.release);
    if (cancel) return button(actions.cancel(semaphore, cancel), t.remedy.cancel);
    if (resume) return button(actions.resume(semaphore, group), t.remedy.resume);
    if (group) return button(actions.editGroup(semaphore, group, edit), t.remedy.editGroup);
    return button(actions.edit(semaphore, mode, edit), t.remedy[edit]);
  }

  const notes = [
    found.length > MAX_CAUSES && t.moreCauses(found.length - MAX_CAUSES),
    semaphore.lost_node_waiters > 0 && t.lostNodeWaiters(semaphore.lost_node_waiters),
  ].filter(Boolean);
  return (
    <section class="card causes" aria-label={t.why}>
      {found.slice(0, MAX_CAUSES).map(({ key, waiters, title, facts, advice, remedies }) => (
        <article key={key}>
          <div class="count">
            <strong>{formatNumber(waiters)}</strong> {t.waiting}
          </div>
          <div class="text">
            <h2>{title}</h2>
            <p>{facts.filter(Boolean).join(t.sentenceGap)}</p>
            {history && <LastChange history={history} semaphore={semaphore} remedies={remedies} />}
            <p class="muted">{advice}</p>
          </div>
          <div class="remedies">{remedies.map(remedyButton)}</div>
        </article>
      ))}
      {notes.length > 0 && <footer>{notes.join(t.sentenceGap)}</footer>}
    </section>
  );
}

/** Shows the last recent change of the setting that a remedy would edit. Many incidents begin with one. */
function LastChange({ history: { events, now_ms, missed_ms }, semaphore, remedies }) {
  const remedy = remedies.find(({ edit }) => edit);
  if (!remedy) return null;

  // "rate" also stands for "rate_burst", and a group's "limit" for the semaphore's "group_limit".
  const prefixIn = (event) => (remedy.group && event.type === "resized" ? `group_${remedy.edit}` : remedy.edit);
  const related = (event) => (event.changes ?? []).filter(({ setting }) => setting.startsWith(prefixIn(event)));
  function applies(event, index) {
    const { type, group, changes, waiting, holder } = event;
    if (type === "client_capacity") {
      // A waiter's capacity applies only while that waiter is next.
      const hasLeft = waiting && events.slice(index).some((later) => isWithdrawal(later) && later.holder === holder);
      return !hasLeft && semaphore.capacity_source === "clients" && changes[0].to === semaphore.capacity;
    }
    return type === "resized" || (type === "group_changed" && group === remedy.group?.group);
  }
  const event = events.findLast((event, index) => applies(event, index) && related(event).length > 0);
  if (!event || now_ms - event.time_ms > RECENT_MS) return null;
  const text = t.lastChange(formatDuration(now_ms - event.time_ms), eventText({ ...event, changes: related(event) }));
  return <p>{missed_ms > event.time_ms ? `${text} · ${t.laterChangeMissed}` : text}</p>;
}
