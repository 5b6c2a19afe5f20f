'use strict';
// The example that docs/reference/clients.md links to.

async function acquire(client, key, holder) {
  const grant = await client.call('SEM.ACQUIRE', key, 'HOLDER', holder, 'CAPACITY', 8, 'LEASE', 30_000);
  if (!grant) return null; // no permit is free
  const [, token, slot, lease] = grant;
  return { token, slot, lease };
}

async function acquireWaiting(client, key, holder, wait) {
  const blocking = client.duplicate(); // a dedicated connection for the wait
  try {
    const grant = await blocking.call('SEM.ACQUIRE', key, 'HOLDER', holder, 'CAPACITY', 8, 'LEASE', 30_000, 'WAIT', wait);
    if (!grant) return null; // the wait timed out
    const [, token, slot, lease] = grant;
    return { token, slot, lease };
  } finally {
    blocking.disconnect(); // also leaves the queue
  }
}

async function renew(client, key, holder, token) {
  const lease = await client.call('SEM.RENEW', key, holder, 'LEASE', 30_000, 'TOKEN', token);
  return lease;
}

async function release(client, key, holder, token) {
  const released = await client.call('SEM.RELEASE', key, holder, 'TOKEN', token); // 0 if it was no longer held
  return released;
}

module.exports = { acquire, acquireWaiting, renew, release };
