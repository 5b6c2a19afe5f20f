import { useState } from "preact/hooks";
import * as api from "../api.js";
import { Banner, Heading } from "../components/basics.jsx";
import { t } from "../i18n.js";

/** onCancel is falsy if the server needs a login. */
export function SignIn({ onSession, onCancel }) {
  const [error, setError] = useState();

  function submit(event) {
    event.preventDefault();
    const { user, password } = event.target.elements;
    api.signIn(user.value || "default", password.value).then(onSession, setError);
  }

  return (
    <form class="card sign-in" onSubmit={submit}>
      <Heading title={t.signIn} />
      <p class="muted">{t.signInHint}</p>
      <label>
        {t.user}
        <input name="user" placeholder="default" autocomplete="username" autocapitalize="off" autofocus />
      </label>
      <label>
        {t.password}
        <input name="password" type="password" autocomplete="current-password" />
      </label>
      {error && <Banner>{describe(error)}</Banner>}
      <button class="primary">{t.signIn}</button>
      {onCancel && (
        <button type="button" onClick={onCancel}>
          {t.cancel}
        </button>
      )}
    </form>
  );
}

function describe({ status, message }) {
  if (!status) return t.unreachable;
  return status === 401 ? t.wrongPassword : message;
}
