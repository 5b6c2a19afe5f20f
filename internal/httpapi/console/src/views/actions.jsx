// The changes that a user can make to a semaphore. Each function returns the properties of a Confirm dialog.
import * as api from "../api.js";
import { t } from "../i18n.js";

export const release = ({ path }, holder) => ({
  verb: t.release,
  title: t.releaseTitle(holder),
  hint: t.releaseHint,
  tone: "danger",
  async run() {
    const { released } = await api.release(path, holder);
    if (!released) throw Object.assign(new Error(t.notHeld), { status: 410 });
  },
});

export const resize = ({ key, path, capacity }) => ({
  verb: t.resize,
  title: t.resizeTitle(key),
  hint: t.resizeHint,
  fields: <NumberField label={t.capacity} name="capacity" min="0" defaultValue={capacity} />,
  run: (form) => api.resize(path, Number(form.capacity)),
});

export const pause = ({ key, path }) => ({
  verb: t.pause,
  title: t.pauseTitle(key),
  hint: t.pauseHint,
  fields: <NumberField label={t.seconds} name="seconds" min="1" defaultValue="60" />,
  run: (form) => api.pause(path, form.seconds * 1000),
});

export const resume = ({ key, path }) => ({
  verb: t.resume,
  title: t.resumeTitle(key),
  hint: t.resumeHint,
  run: () => api.pause(path, 0),
});

export const remove = ({ key, path }, mayForce) => ({
  verb: t.delete,
  title: t.deleteTitle(key),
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
