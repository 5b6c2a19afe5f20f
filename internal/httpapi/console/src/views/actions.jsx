// The changes that a user can make. Each function returns the properties of a Dialog, and the permission they need.
import * as api from "../api.js";
import { Field } from "../components/Dialog.jsx";
import { formatDuration, t } from "../i18n.js";
import { checkGroup, checkResize } from "../impact.js";
import { visible } from "../names.js";
import { clientName, groupName } from "../reasons.js";
import {
  bucketText,
  changes,
  checkLeases,
  durationText,
  GROUP_SETTINGS,
  InputError,
  merge,
  parseDuration,
  parseName,
  semaphoreSettings,
  stillKnown,
  toForm,
} from "../settings.js";

/** The inputs of a form, with their first texts. The one that is named by focus gets the focus. */
function Inputs({ texts, placeholders = {}, hints = t.settingHint, focus }) {
  return (
    <div class="fields">
      {Object.entries(texts).map(([name, text]) => (
        <Field
          name={name}
          label={t.setting[name]}
          hint={hints[name]}
          defaultValue={text}
          placeholder={placeholders[name]}
          autofocus={name === focus}
        />
      ))}
    </div>
  );
}

const routeOf = (name) => `#/semaphores/${encodeURIComponent(name)}`;

/** Returns the server's --max-lease. The session may be older than the server's last restart. */
const serverMaxLease = async () => (await api.whoami()).max_lease_ms;

/** It is false if the user may not know. */
async function exists(path) {
  try {
    await api.info(path);
    return true;
  } catch (error) {
    if (error.code === "NOSEM" || error.code === "NOPERM") return false;
    throw error;
  }
}

export function create(mode) {
  const settings = semaphoreSettings(mode);
  const empty = toForm(settings, {});
  const { capacity, ...optional } = empty;
  return {
    permission: "sem.create",
    verb: t.create,
    title: t.newSemaphore,
    hint: t.createHint,
    wide: true,
    fields: (
      <>
        <Inputs texts={{ name: "", capacity }} />
        <h3>{t.optionalSettings}</h3>
        <Inputs texts={optional} />
      </>
    ),
    async run(form, attempt) {
      const name = parseName(form.name, "name");
      if (name === "." || name === "..") throw new InputError(t.invalidName, "name");
      if (form.capacity.trim() === "") throw new InputError(t.required, "capacity");
      const body = changes(settings, empty, form);
      checkLeases(body, {}, await serverMaxLease());

      // The server accepts an existing semaphore that has these settings, even if it has others that the form lacks.
      const path = routeOf(name).replace("#", "/v1");
      const taken = new InputError(t.nameTaken, "name");
      if (await exists(path)) throw taken;
      await api.create(attempt, path, body).catch((error) => {
        throw error.code === "CONFLICT" ? taken : error;
      });
    },
    destination: (form) => routeOf(form.name.trim()),
  };
}

export function edit(semaphore, mode, focus) {
  const settings = semaphoreSettings(mode);
  const first = toForm(settings, semaphore);
  return {
    permission: "sem.resize",
    verb: t.save,
    title: t.editTitle(semaphore.name),
    hint: t.editHint,
    wide: true,
    fields: <Inputs texts={first} focus={focus} />,
    async run(form, attempt) {
      const before = stillKnown(first, attempt.unconfirmed);
      if (Object.keys(changes(settings, before, form)).length === 0) return;

      const maxLease = await serverMaxLease();
      await api.resize(attempt, semaphore.path, async (current) => {
        const body = changes(settings, before, merge(before, form, toForm(settings, current)));
        checkLeases(body, current, maxLease);
        if (!form.anyway) await checkResize(current, body);

        // The first resize of a semaphore that a client has created removes its idle time, unless it repeats it.
        return current.idle_ms > 0 ? { idle_ms: current.idle_ms, ...body } : body;
      });
    },
  };
}

export const resetCapacity = ({ name, path }) => ({
  permission: "sem.resize",
  verb: t.resetCapacity,
  title: t.resetCapacityTitle(name),
  hint: t.resetCapacityHint,
  run: (form, attempt) => api.resize(attempt, path, () => ({ reset: true })),
});

const groupDefaults = (semaphore) => ({
  limit: semaphore.group_limit > 0 ? semaphore.group_limit : t.noLimit,
  weight: 1,
  rate: semaphore.group_rate > 0 ? bucketText(semaphore, "group_rate", String) : undefined,
  budget: semaphore.group_budget > 0 ? bucketText(semaphore, "group_budget", String) : undefined,
});

const groupHints = () => ({ ...t.settingHint, budget_burst: t.settingHint.group_budget_burst });

/**
 * The first change of a group removes the idle time of a semaphore that a client has created, which would otherwise
 * delete that change. The API does not say who has created a semaphore.
 */
const withIdleNote = (hint, { idle_ms }) =>
  idle_ms > 0 ? hint + t.sentenceGap + t.groupEndsIdle(durationText(idle_ms)) : hint;

export function addGroup(semaphore) {
  const settings = GROUP_SETTINGS;
  const empty = toForm(settings, {});
  return {
    permission: "sem.group",
    verb: t.save,
    title: t.addGroup,
    hint: withIdleNote(t.addGroupHint, semaphore),
    wide: true,
    fields: (
      <>
        <Inputs texts={{ group: "" }} />
        <Inputs texts={empty} placeholders={groupDefaults(semaphore)} hints={groupHints()} />
      </>
    ),
    async run(form, attempt) {
      const group = parseName(form.group, "group");

      // The user may have cleared an input whose value has been saved.
      const unconfirmed = attempt.unconfirmed.filter((earlier) => earlier.group.trim() === group);
      if (unconfirmed.length > 0) return saveGroup(attempt, semaphore, group, stillKnown(empty, unconfirmed), form);

      const body = changes(settings, empty, form);
      if (Object.keys(body).length === 0) throw new InputError(t.noGroupSetting);

      await api.setGroup(attempt, semaphore.path, group, async (current) => {
        if (!form.anyway) await checkGroup(current, group, body);
        return body;
      });
    },
  };
}

export function editGroup(semaphore, group, focus) {
  const first = toForm(GROUP_SETTINGS, group);
  return {
    permission: "sem.group",
    verb: t.save,
    title: t.editGroupTitle(groupName(group)),
    hint: withIdleNote(t.editGroupHint, semaphore),
    wide: true,
    fields: <Inputs texts={first} placeholders={groupDefaults(semaphore)} hints={groupHints()} focus={focus} />,
    run: (form, attempt) => saveGroup(attempt, semaphore, group.group, stillKnown(first, attempt.unconfirmed), form),
  };
}

/** Saves the inputs of a group's form that differ from before. */
async function saveGroup(attempt, { path }, group, before, form) {
  const settings = GROUP_SETTINGS;

  // The API can remove a limit or a weight only by removing all settings. The request then sets the others again.
  function bodyFor(texts) {
    const reset = ["limit", "weight"].some((name) => before[name] !== "" && texts[name].trim() === "");
    return reset ? { reset, ...changes(settings, toForm(settings, {}), texts) } : changes(settings, before, texts);
  }
  if (Object.keys(bodyFor(form)).length === 0) return;

  await api.setGroup(attempt, path, group, async (current) => {
    const currentGroup = await api.findGroup(path, group);
    const body = bodyFor(merge(before, form, toForm(settings, currentGroup)));
    if (!form.anyway) await checkGroup(current, group, body);
    return body;
  });
}

/** Pauses a group, or without one the whole semaphore. */
export const pause = ({ name, path }, group) => ({
  permission: "sem.pause",
  verb: t.pause,
  title: group ? t.pauseGroupTitle(groupName(group)) : t.pauseTitle(name),
  hint: t.pauseHint,
  fields: <Field name="duration" label={t.duration} hint={t.durationHint} defaultValue="1m" />,
  async run(form, attempt) {
    const ms = parseDuration(form.duration.trim(), "duration");
    if (ms === 0) throw new InputError(t.invalidDuration, "duration");
    const { paused_ms } = await api.pause(attempt, path, ms, group?.group);

    // A pause never shortens another, such as that of an unconfirmed attempt. A second more does not matter.
    if (paused_ms > ms + 1000) throw new InputError(t.longerPause(formatDuration(paused_ms)));
  },
});

/** Ends the pause of a group, or without one that of the whole semaphore. */
export const resume = ({ name, path }, group) => ({
  permission: "sem.pause",
  verb: t.resume,
  title: group ? t.resumeGroupTitle(groupName(group)) : t.resumeTitle(name),
  hint: t.resumeHint,
  run: (form, attempt) => api.resume(attempt, path, group?.group),
});

export const togglePause = (semaphore, group) =>
  (group ?? semaphore).paused_ms > 0 ? resume(semaphore, group) : pause(semaphore, group);

export const release = ({ path }, grant) => ({
  permission: "sem.release",
  verb: t.release,
  title: t.releaseTitle(clientName(grant)),
  hint: t.releaseHint,
  tone: "danger",
  fields: <HolderID {...grant} />,
  async run(form, attempt) {
    const { released } = await api.release(attempt, path, grant);
    if (!released) throw new InputError(t.notHeld);
  },
});

export const cancel = ({ path }, waiter) => ({
  permission: "sem.cancel",
  verb: t.cancelWait,
  dismiss: t.keepWaiting,
  title: t.cancelTitle(clientName(waiter)),
  hint: t.cancelHint,
  tone: "danger",
  fields: <HolderID {...waiter} />,
  async run(form, attempt) {
    const { canceled } = await api.cancel(attempt, path, waiter);
    if (!canceled) throw new InputError(t.notWaiting);
  },
});

/** Several holders can have the same label, so a confirmation also shows the ID. */
function HolderID({ holder }) {
  return (
    <p>
      <span class="muted">{t.holderID}</span> <code>{visible(holder)}</code>
    </p>
  );
}

export const remove = ({ name, path }, mayForce) => ({
  permission: "sem.delete",
  verb: t.delete,
  title: t.deleteTitle(name),
  hint: t.deleteHint,
  tone: "danger",
  fields: mayForce && (
    <label class="row">
      <input type="checkbox" name="force" />
      {t.force}
    </label>
  ),
  run: (form, attempt) => api.remove(attempt, path, "force" in form),
  destination: () => "#/",
});
