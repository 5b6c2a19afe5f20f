import { render } from "preact";
import { useErrorBoundary, useRef, useState } from "preact/hooks";
import * as api from "./api.js";
import { Banner, PollStatus } from "./components/basics.jsx";
import { useDialog } from "./components/Dialog.jsx";
import { useEvent, usePoll } from "./hooks.js";
import { language, t } from "./i18n.js";
import { HealthBadge, HealthBanner, useHealth } from "./views/health.jsx";
import { Nodes } from "./views/Nodes.jsx";
import { Semaphore } from "./views/Semaphore.jsx";
import { Semaphores } from "./views/Semaphores.jsx";
import { SignIn } from "./views/SignIn.jsx";
import "./styles/base.css";
import "./styles/layout.css";
import "./styles/table.css";

function App() {
  const [session, setSession] = useState(); // undefined while connecting, null while signed out
  useEvent(api.events, "unauthorized", () => setSession(null));
  const [isOptional, setOptional] = useState(false); // the user has chosen to sign in, and can go on without
  function chooseSignIn() {
    setOptional(true);
    setSession(null);
  }

  // Back can restore a page as it was left, also after its user has signed out on a later page.
  useEvent(window, "pagehide", () => setSession(undefined));

  if (session) return <Console session={session} onSignIn={chooseSignIn} />;
  return (
    <Page>
      {session === null ? (
        <SignIn onSession={setSession} onCancel={isOptional && signOut} />
      ) : (
        <Connect onSession={setSession} />
      )}
    </Page>
  );
}

function signOut() {
  api.signOut();
  location.reload();
}

function Console({ session, onSignIn }) {
  const [route, setRoute] = useState(location.hash);
  useEvent(window, "hashchange", () => setRoute(location.hash));
  const mayListNodes = session.mode !== "redis" && session.permissions.includes("sem.node|list");
  const health = useHealth(mayListNodes);

  // The dialog outlives its view, so that leaving the view cannot hide the outcome of a change.
  const [dialog, open] = useDialog();
  return (
    <Page
      navigation={<Navigation {...{ session, route, health, mayListNodes, onSignIn }} />}
      alert={<HealthBanner health={health} linked={mayListNodes && route !== "#/nodes"} />}
    >
      <View key={route} route={route} session={session} health={health.data} open={open} />
      {dialog}
    </Page>
  );
}

function Page({ navigation, alert, children }) {
  const main = useRef();
  useEvent(window, "hashchange", () => {
    main.current.focus();
    scrollTo(0, 0);
  });
  return (
    <>
      <header>
        <div class="topbar">
          <a class="brand" href="./">
            <img src="assets/icon.svg" alt="" width="22" height="22" />
            semserver
          </a>
          {navigation}
        </div>
        {alert}
      </header>
      <main ref={main} tabindex="-1">
        {children}
      </main>
    </>
  );
}

function Connect({ onSession }) {
  return <PollStatus poll={usePoll(() => api.whoami().then(onSession))} />;
}

function View({ route, session, health, open }) {
  // Without this, a bug in a view would leave a blank page, or old data that looks current.
  const [error] = useErrorBoundary((error) => reportError(error));
  if (error) return <Banner>{t.crashed(error.message)}</Banner>;

  if (route === "#/nodes") return <Nodes />;
  const [, name] = route.match(/^#\/semaphores\/(.+)$/) ?? [];
  if (!name) return <Semaphores session={session} health={health} open={open} />;

  // A browser would resolve these names as parts of the path.
  if (/^(\.|%2e){1,2}$/i.test(name)) return <Banner>{t.invalidName}</Banner>;

  // People and alert templates write links without encoding the name.
  const encoded = name.replace(/[/\\?#]|%(?![0-9a-f]{2})/gi, encodeURIComponent);
  return <Semaphore path={`/v1/semaphores/${encoded}`} session={session} open={open} />;
}

function Navigation({ session: { user, anonymous }, route, health, mayListNodes, onSignIn }) {
  return (
    <>
      <nav>
        <a href="#/" aria-current={route !== "#/nodes"}>
          {t.semaphores}
        </a>
        {mayListNodes && (
          <a href="#/nodes" aria-current={route === "#/nodes"}>
            {t.nodes}
          </a>
        )}
        <HealthBadge health={health} />
      </nav>
      <div class="row end">
        <span class="muted">{user}</span>
        <button class="small" onClick={anonymous ? onSignIn : signOut}>
          {anonymous ? t.signIn : t.signOut}
        </button>
      </div>
    </>
  );
}

document.documentElement.lang = language;
render(<App />, document.getElementById("app"));
