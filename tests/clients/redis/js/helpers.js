'use strict';
// Helpers for configuration, assertions and polling.

const assert = require('node:assert/strict');
const { setTimeout: pause } = require('node:timers/promises');

const POLL = 20;
const POLL_TIMEOUT = 60_000; // generous, for slow machines

/** Returns a required environment variable. */
function variable(name) {
  const value = process.env[name];
  if (!value) throw new Error(`${name} is not set`);
  return value;
}

/** Returns the host and port in an environment variable. */
function address(name) {
  const [host, port] = variable(name).split(':');
  return { host, port: Number(port) };
}

/** Fails the step unless the values are equal. */
function check(what, got, want) {
  assert.deepEqual(got, want, `${what}: got ${JSON.stringify(got)}, want ${JSON.stringify(want)}`);
}

/** Polls until the condition is true. */
async function until(what, holds) {
  for (const end = Date.now() + POLL_TIMEOUT; !(await holds()); await pause(POLL)) {
    if (Date.now() > end) throw new Error(`timed out after ${POLL_TIMEOUT} ms: ${what}`);
  }
}

/** Returns the fields of SEM.INFO by name. */
async function infoFields(client, key) {
  return fields(await client.send('SEM.INFO', key));
}

/** Returns a map as an object, in RESP2 and RESP3. */
function fields(reply) {
  if (!Array.isArray(reply)) return { ...reply };
  const found = {};
  for (let i = 0; i < reply.length; i += 2) found[reply[i]] = reply[i + 1];
  return found;
}

/** Returns how many milliseconds a holder has been queued, or -1. */
async function waited(client, key, holder) {
  const [, rows] = await client.send('SEM.WAITERS', key);
  const row = rows.find((r) => r[0] === holder);
  return row ? row[2] : -1;
}

/** Returns an object that stays empty until the promise settles. */
function watched(promise) {
  const seen = {};
  promise.then((value) => Object.assign(seen, { value, settled: true }), (error) => Object.assign(seen, { error, settled: true }));
  return seen;
}

module.exports = { variable, address, check, until, fields, infoFields, waited, watched };
