import { createContext } from "preact";
import { useContext, useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { Attempt } from "../api.js";
import { useEvent } from "../hooks.js";
import { t } from "../i18n.js";
import { Warning } from "../impact.js";
import { InputError } from "../settings.js";
import { Banner } from "./basics.jsx";

/** The state of the Dialog around a Field. */
const State = createContext();

/**
 * Returns [dialog, open]. open takes an action, which is the properties of a Dialog. The action is fixed from then on,
 * so that polls do not change a form while it is open.
 */
export function useDialog() {
  const [action, setAction] = useState();
  return [action && <Dialog {...action} onClose={() => setAction(null)} />, setAction];
}

/**
 * A modal dialog that calls run with the values of its fields and an Attempt. If run fails, the dialog stays open and
 * shows the error. After a Warning, it adds the checkbox "anyway". After a success, it goes to the route that
 * destination returns for the values, if there is one.
 *
 * Cancel, Escape and the browser's Back stop an attempt. If its change is already sent, the dialog stays for the outcome.
 */
function Dialog({ title, hint, fields, verb, dismiss = t.cancel, tone = "", wide, run, destination, onClose }) {
  const dialog = useRef();
  const running = useRef(); // the Attempt, until it ends
  const unconfirmed = useRef([]); // see Attempt
  const [state, setState] = useState({});
  const { busy, tooLate, done, error, sent, inDoubt } = state;
  useLayoutEffect(() => dialog.current.showModal(), []);
  useEvent(window, "hashchange", cancel);

  /** Cancels the running attempt, if there is one. It reports whether that was in time. */
  function stop() {
    const attempt = running.current;
    if (!attempt) return true;
    attempt.canceled = true;
    if (attempt.sent) setState({ busy: true, tooLate: true });
    return !attempt.sent;
  }

  function cancel() {
    if (stop()) dialog.current.close();
  }

  function onEscape(event) {
    if (!stop()) event.preventDefault();
  }

  // A browser lets a page refuse only the first Escape.
  function onClosed() {
    if (stop()) onClose();
    else dialog.current.showModal();
  }

  // The consent to a warning is for the values that have caused it.
  function onInput(event) {
    if (error instanceof Warning && event.target.name !== "anyway") setState({});
  }

  async function submit(event) {
    event.preventDefault();
    if (running.current || done) return;
    const form = event.target;
    const values = Object.fromEntries(new FormData(form));
    const attempt = new Attempt(unconfirmed.current);
    running.current = attempt;
    setState({ busy: true });
    const error = await run(values, attempt).then(
      () => null,
      (error) => error,
    );
    running.current = null;
    if (error && attempt.sent && isUncertain(error)) unconfirmed.current.push(values);

    if (attempt.canceled && !attempt.sent) {
      dialog.current?.close();
    } else if (error) {
      setState({ error, sent: attempt.sent, inDoubt: unconfirmed.current.length > 0 });
      if (error.field) form.elements[error.field].focus();
    } else if (attempt.canceled) {
      setState({ done: true });
    } else {
      dialog.current?.close();
      if (destination) location.hash = destination(values);
    }
  }

  return (
    <dialog ref={dialog} class={wide && "wide"} aria-label={title} onCancel={onEscape} onClose={onClosed}>
      <form onSubmit={submit} onInput={onInput}>
        <h2>{title}</h2>
        <p class="muted">{hint}</p>
        <State.Provider value={state}>{fields}</State.Provider>
        <footer>
          {tooLate && <Banner tone="warning">{t.tooLate}</Banner>}
          {done && <Banner tone="warning">{t.madeAnyway}</Banner>}
          {error && !error.field && <Failure error={error} sent={sent} inDoubt={inDoubt} />}
          <div class="row end">
            <button type="button" aria-disabled={tooLate} onClick={cancel}>
              {done ? t.close : dismiss}
            </button>
            <button class={`primary ${tone}`} aria-disabled={busy} hidden={done}>
              {verb}
            </button>
          </div>
        </footer>
      </form>
    </dialog>
  );
}

function Failure({ error, sent, inDoubt }) {
  if (!(error instanceof Warning)) {
    // "Nothing was changed" is only about the last attempt.
    const earlier = inDoubt && !(sent && isUncertain(error)) && t.sentenceGap + t.earlierUncertain;
    return (
      <Banner>
        {describe(error, sent)}
        {earlier}
      </Banner>
    );
  }
  return (
    <>
      <Banner tone="warning">{error.message}</Banner>
      <label class="row">
        <input type="checkbox" name="anyway" />
        {t.impact.anyway}
      </label>
    </>
  );
}

const isUncertain = (error) => !(error instanceof InputError) && (!error.code || error.code === "UNCERTAIN");

/** The server's messages are written for clients of the protocol, so they are only the last resort. */
function describe(error, sent) {
  if (error instanceof InputError) return error.message;
  if (!error.code) return sent ? t.uncertain : t.notSent;
  if (error.code === "UNCERTAIN") return sent ? t.unconfirmed : t.unavailable;
  if (["CLUSTERDOWN", "SHUTDOWN", "BUSY"].includes(error.code)) return t.unavailable;
  return t.rejected[error.code] ?? t.serverSays(error.message);
}

/** A text field of a Dialog. An InputError for this field replaces its hint. */
export function Field({ name, label, hint, ...input }) {
  const id = useId();
  const { error, busy, done } = useContext(State);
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
        readOnly={busy || done}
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
