'use strict';
// The example that docs/reference/clients.md links to. All command arguments must be strings.

async function acquire(client, key, holder) {
  const grant = await client.sendCommand(['SEM.ACQUIRE', key, 'HOLDER', holder, 'CAPACITY', '8', 'LEASE', '30000']);
  if (!grant) return null; // no permit is free
  const [, token, slot, lease] = grant;
  return { token, slot, lease };
}

async function acquireWaiting(client, key, holder, wait) {
  const blocking = client.duplicate(); // a dedicated connection for the wait
  blocking.on('error', () => {}); // the pending command gets the error too
  const timeout = setTimeout(() => blocking.destroy(), Number(wait) + 5000); // or connect() would retry forever
  try {
    await blocking.connect();
    const grant = await blocking.sendCommand(
      ['SEM.ACQUIRE', key, 'HOLDER', holder, 'CAPACITY', '8', 'LEASE', '30000', 'WAIT', `${wait}`]);
    if (!grant) return null; // the wait timed out
    const [, token, slot, lease] = grant;
    return { token, slot, lease };
  } finally {
    clearTimeout(timeout);
    blocking.destroy(); // also leaves the queue
  }
}

async function renew(client, key, holder, token) {
  const lease = await client.sendCommand(['SEM.RENEW', key, holder, 'LEASE', '30000', 'TOKEN', `${token}`]);
  return lease;
}

async function release(client, key, holder, token) {
  const released = await client.sendCommand(['SEM.RELEASE', key, holder, 'TOKEN', `${token}`]); // 0 if it was no longer held
  return released;
}

module.exports = { acquire, acquireWaiting, renew, release };
