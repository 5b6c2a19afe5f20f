import { createContext } from "preact";
import { useContext, useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { t } from "../i18n.js";
import { InputError } from "../settings.js";
import { Banner } from "./basics.jsx";

const Failure = createContext();

/**
 * Returns [dialog, open]. open takes an action, which is the properties of a Dialog. The action is fixed from then on,
 * so that polls do not change a form while it is open.
 */
export function useDialog() {
  const [action, setAction] = useState();
  return [action && <Dialog {...action} onClose={() => setAction(null)} />, setAction];
}

/** A modal dialog that calls run with the values of its fields. If run fails, it stays open and shows the error. */
function Dialog({ title, hint, fields, verb, dismiss = t.cancel, tone = "", wide, run, onClose }) {
  const dialog = useRef();
  const [{ busy, error }, setState] = useState({});
  const close = () => dialog.current?.close();
  useLayoutEffect(() => dialog.current.showModal(), []);

  async function submit(event) {
    event.preventDefault();
    if (busy) return;
    const form = event.target;
    setState({ busy: true });
    try {
      await run(Object.fromEntries(new FormData(form)));
      close();
    } catch (error) {
      setState({ error });
      if (error.field) form.elements[error.field].focus();
    }
  }

  return (
    <dialog ref={dialog} class={wide && "wide"} aria-label={title} onClose={onClose}>
      <form onSubmit={submit}>
        <h2>{title}</h2>
        <p class="muted">{hint}</p>
        <Failure.Provider value={error}>{fields}</Failure.Provider>
        <footer>
          {error && !error.field && <Banner>{describe(error)}</Banner>}
          <div class="row end">
            <button type="button" onClick={close}>
              {dismiss}
            </button>
            <button class={`primary ${tone}`} aria-disabled={busy}>
              {verb}
            </button>
          </div>
        </footer>
      </form>
    </dialog>
  );
}

function describe(error) {
  if (error instanceof InputError) return error.message;
  if (!error.status) return t.uncertain;
  return error.code === "INUSE" ? t.stillHeld : error.message;
}

/** A text field of a Dialog. An InputError for this field replaces its hint. */
export function Field({ name, label, hint, ...input }) {
  const id = useId();
  const error = useContext(Failure);
  const invalid = error?.field === name;
  return (
    <div class="field">
      <label for={id}>{label}</label>
      <input
        id={id}
        name={name}
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        aria-invalid={invalid}
        aria-describedby={`${id}-hint`}
        onFocus={(event) => event.target.select()}
        {...input}
      />
      <small id={`${id}-hint`} class={invalid ? "danger" : "muted"} aria-live="polite">
        {invalid ? error.message : hint}
      </small>
    </div>
  );
}
