import { createContext } from "preact";
import { useEffect, useLayoutEffect, useState } from "preact/hooks";
import * as api from "./api.js";

export const POLL_INTERVAL_MS = 2000;

/** A request waits while there is no leader, so data can become stale long before the request fails. */
const OVERDUE_MS = 3000;

/** The time of the data in a part of the page, if that data is stale. */
export const StaleSince = createContext();

/**
 * Calls load repeatedly while the tab is visible, and returns { data, error, stale }.
 * After an error, data remains that of the last success. stale is true if the last call failed, or is overdue.
 * intervalAfter returns the time to wait after a success, given its data. A change by the user ends that wait.
 */
export function usePoll(load, intervalAfter = () => POLL_INTERVAL_MS) {
  const [state, setState] = useState({});
  const [generation, setGeneration] = useState(0);
  const refresh = () => setGeneration((n) => n + 1);
  useEvent(document, "visibilitychange", refresh);
  useEvent(api.events, "change", refresh);

  useEffect(() => {
    let timer;
    let stopped = false;
    const update = (changes) => setState((previous) => ({ ...previous, ...changes }));
    async function poll() {
      timer = setTimeout(update, OVERDUE_MS, { stale: true });
      const result = await load().then(
        (data) => ({ data, error: null, stale: false }),
        (error) => ({ error, stale: true }),
      );
      if (stopped) return;
      clearTimeout(timer);
      update(result);
      timer = setTimeout(poll, result.error ? POLL_INTERVAL_MS : intervalAfter(result.data));
    }
    if (!document.hidden) poll();
    return () => {
      stopped = true;
      clearTimeout(timer);
    };
  }, [generation]);

  return state;
}

/** Returns value once it has stopped changing, so that typing does not send a request for each key. */
export function useSettled(value) {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(value), 250);
    return () => clearTimeout(timer);
  }, [value]);
  return settled;
}

/** Like useState, but Back, Forward and a reload restore the value. Without a key, they do not. */
export function useRemembered(key, initial) {
  const [value, setValue] = useState(history.state?.[key] ?? initial);
  function remember(next) {
    setValue(next);
    if (key) history.replaceState({ ...history.state, [key]: next }, "");
  }
  return [value, remember];
}

/** Listens to an event while the component is mounted. */
export function useEvent(target, type, listener) {
  useLayoutEffect(() => {
    target.addEventListener(type, listener);
    return () => target.removeEventListener(type, listener);
  });
}
