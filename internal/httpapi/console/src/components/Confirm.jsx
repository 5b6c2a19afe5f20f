import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { t } from "../i18n.js";
import { Banner } from "./basics.jsx";

/** A modal dialog that calls run with the values of its fields. If run fails, it stays open and shows the error. */
export function Confirm({ title, hint, fields, verb, tone = "", run, onClose }) {
  const dialog = useRef();
  const [{ busy, error }, setState] = useState({});
  const close = () => dialog.current?.close();
  useLayoutEffect(() => dialog.current.showModal(), []);

  function submit(event) {
    event.preventDefault();
    if (busy) return;
    setState({ busy: true });
    run(Object.fromEntries(new FormData(event.target))).then(close, (error) => setState({ error }));
  }

  return (
    <dialog ref={dialog} aria-label={title} onClose={onClose}>
      <form onSubmit={submit}>
        <h2>{title}</h2>
        <p class="muted">{hint}</p>
        {fields}
        {error && <Banner>{describe(error)}</Banner>}
        <div class="row end">
          <button type="button" onClick={close}>
            {t.cancel}
          </button>
          <button class={`primary ${tone}`} aria-disabled={busy}>
            {verb}
          </button>
        </div>
      </form>
    </dialog>
  );
}

function describe({ status, code, message }) {
  if (!status) return t.uncertain;
  return code === "INUSE" ? t.stillHeld : message;
}
