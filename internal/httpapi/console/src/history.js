// The server stores no time series, so the chart shows what this tab has seen in the list and in the detail view.
import { POLL_INTERVAL_MS } from "./hooks.js";

const WINDOW_MS = 5 * 60_000;
const GAP_MS = 5 * POLL_INTERVAL_MS;
const samplesByPath = new Map();

/** Returns the samples of a semaphore, oldest first. A sample without values marks a gap. */
export const samplesOf = (path) => samplesByPath.get(path) ?? [];

/** Adds a sample for each semaphore, and drops the samples that have left the window. */
export function record(semaphores) {
  const time = Date.now();
  for (const [path, samples] of samplesByPath) {
    while (samples[0]?.time < time - WINDOW_MS) samples.shift();
    if (samples.length === 0) samplesByPath.delete(path);
  }
  for (const { path, capacity, in_use, waiters } of semaphores) {
    const samples = samplesOf(path);
    const last = samples.at(-1);
    if (last && time - last.time > GAP_MS) samples.push({ time: last.time + 1 });
    samples.push({ time, capacity, in_use, waiters });
    samplesByPath.set(path, samples);
  }
}
