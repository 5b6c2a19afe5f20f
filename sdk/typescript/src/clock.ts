// The real clock and timers. An application's tests may fake the global ones, as `jest.useFakeTimers()` does. The
// server's time goes on meanwhile, so requests must still be sent and leases renewed.
import timers from "node:timers";

export { performance } from "node:perf_hooks";

// These are copies, because some fakes also replace the functions in the module.
export const { clearInterval, clearTimeout, setImmediate, setInterval, setTimeout } = timers;
