import { render } from "preact";
import { useRef, useState } from "preact/hooks";
import * as api from "./api.js";
import { Badge, PollStatus } from "./components/basics.jsx";
import { useEvent, usePoll } from "./hooks.js";
import { language, t } from "./i18n.js";
import { Nodes } from "./views/Nodes.jsx";
import { Semaphore } from "./views/Semaphore.jsx";
import { Semaphores } from "./views/Semaphores.jsx";
import { SignIn } from "./views/SignIn.jsx";
import "./styles/base.css";
import "./styles/layout.css";
import "./styles/table.css";

function App() {
  const [session, setSession] = useState(); // undefined while connecting, null while signed out
  const [route, setRoute] = useState(location.hash);
  const main = useRef();
  useEvent(api.events, "unauthorized", () => setSession(null));
  useEvent(window, "hashchange", () => {
    setRoute(location.hash);
    main.current.focus();
    scrollTo(0, 0);
  });

  return (
    <>
      <header class="topbar">
        <a class="brand" href="./">
          <img src="assets/icon.svg" alt="" width="22" height="22" />
          semserver
        </a>
        {session && <Navigation session={session} route={route} onSignIn={() => setSession(null)} />}
      </header>
      <main ref={main} tabindex="-1">
        {session === undefined && <Connect onSession={setSession} />}
        {session === null && <SignIn onSession={setSession} />}
        {session && <View key={route} route={route} session={session} />}
      </main>
    </>
  );
}

function Connect({ onSession }) {
  return <PollStatus poll={usePoll(() => api.whoami().then(onSession))} />;
}

function View({ route, session }) {
  if (route === "#/nodes") return <Nodes />;
  if (/^#\/semaphores\/[^/\\?#]+$/.test(route)) return <Semaphore path={route.replace("#", "/v1")} />;
  return <Semaphores />;
}

function Navigation({ session: { user, anonymous, mode, permissions }, route, onSignIn }) {
  function signOut() {
    api.signOut();
    location.reload();
  }

  return (
    <>
      <nav>
        <a href="#/" aria-current={route !== "#/nodes"}>
          {t.semaphores}
        </a>
        {mode !== "redis" && permissions.includes("sem.node|list") && (
          <a href="#/nodes" aria-current={route === "#/nodes"}>
            {t.nodes}
          </a>
        )}
      </nav>
      <div class="row end">
        {mode === "redis" && <Badge>{t.redisMode}</Badge>}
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
