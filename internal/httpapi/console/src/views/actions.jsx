// The changes that a user can make to a semaphore. Each function returns the properties of a Confirm dialog.
import * as api from "../api.js";
import { t } from "../i18n.js";

export const release = ({ path }, grant) => ({
  verb: t.release,
  title: t.releaseTitle(grant.holder),
  hint: t.releaseHint,
  tone: "danger",
  async run() {
    const { released } = await api.release(path, grant);
    if (!released) throw Object.assign(new Error(t.notHeld), { status: 410 });
  },
});

export const resize = ({ name, path, capacity }) => ({
  verb: t.resize,
  title: t.resizeTitle(name),
  hint: t.resizeHint,
  fields: <NumberField label={t.capacity} name="capacity" min="0" defaultValue={capacity} />,
  run: (form) => api.resize(path, Number(form.capacity)),
});

export const pause = ({ name, path }) => ({
  verb: t.pause,
  title: t.pauseTitle(name),
  hint: t.pauseHint,
  fields: <NumberField label={t.seconds} name="seconds" min="1" defaultValue="60" />,
  run: (form) => api.pause(path, form.seconds * 1000),
});

export const resume = ({ name, path }) => ({
  verb: t.resume,
  title: t.resumeTitle(name),
  hint: t.resumeHint,
  run: () => api.pause(path, 0),
});

export const remove = ({ name, path }, mayForce) => ({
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
  async run(form) {
    await api.remove(path, "force" in form);
    location.hash = "#/";
  },
});

function NumberField({ label, ...input }) {
  return (
    <label>
      {label}
      <input type="number" required onFocus={(event) => event.target.select()} {...input} />
    </label>
  );
}
