import { useEffect, useLayoutEffect, useState } from "preact/hooks";

export const POLL_INTERVAL_MS = 2000;

/**
 * Calls load repeatedly while the tab is visible, and returns { data, error, refresh }.
 * After an error, data remains that of the last success.
 * intervalAfter returns the time to wait after a success, given its data.
 */
export function usePoll(load, intervalAfter = () => POLL_INTERVAL_MS) {
  const [state, setState] = useState({});
  const [generation, setGeneration] = useState(0);
  const refresh = () => setGeneration((n) => n + 1);
  useEvent(document, "visibilitychange", refresh);

  useEffect(() => {
    let timer;
    let stopped = false;
    async function poll() {
      const update = await load().then(
        (data) => ({ data, error: null }),
        (error) => ({ error }),
      );
      if (stopped) return;
      setState((previous) => ({ ...previous, ...update }));
      timer = setTimeout(poll, update.error ? POLL_INTERVAL_MS : intervalAfter(update.data));
    }
    if (!document.hidden) poll();
    return () => {
      stopped = true;
      clearTimeout(timer);
    };
  }, [generation]);

  return { ...state, refresh };
}

/** Listens to an event while the component is mounted. */
export function useEvent(target, type, listener) {
  useLayoutEffect(() => {
    target.addEventListener(type, listener);
    return () => target.removeEventListener(type, listener);
  });
}
