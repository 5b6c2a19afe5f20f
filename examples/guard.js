'use strict';
// Runs a job while holding one of the two permits of the semaphore "loader".
//
//     npm install ioredis
//     node guard.js [HOST:PORT …]      for a cluster, list all nodes

const os = require('node:os');
const { randomUUID } = require('node:crypto');
const { setTimeout: sleep } = require('node:timers/promises');
const { Redis } = require('ioredis');

const nodes = process.argv.length > 2 ? process.argv.slice(2) : ['127.0.0.1:7360'];
const key = 'loader', capacity = 2;
const lease = 30_000; // milliseconds until the permit is released after a crash
const wait = 300_000; // milliseconds to wait for a permit or an available server
const options = {}; // such as username: 'loader', password: '…', tls: { ca }

// Your job. It must stop when the signal aborts. Move long computations to a worker thread, because they
// would block the renewal timer.
async function work(signal) {
  for (let row = 0; row < 3; row++) {
    console.log('row', row);
    await sleep(1000, null, { signal });
  }
}

// Reports whether a retry can succeed.
function isRetryable(error) {
  return error.name !== 'ReplyError' || /^(CLUSTERDOWN|SHUTDOWN|UNCERTAIN)/.test(error.message);
}

// Sends a command to each node in turn until one answers. Retries are safe because of the holder ID.
async function send(command, timeout = 5000, signal = new AbortController().signal) {
  let failure;
  for (const node of nodes) {
    signal.throwIfAborted();
    const colon = node.lastIndexOf(':');
    const client = new Redis({
      host: node.slice(0, colon), port: Number(node.slice(colon + 1)), connectTimeout: 2000,
      disconnectTimeout: 100, enableReadyCheck: false, retryStrategy: null, ...options, // we retry ourselves
    });
    let cause; // of a lost connection
    client.on('error', (error) => { cause = error; });
    const hangUp = () => client.disconnect();
    const giveUp = () => {
      cause = new Error(`no answer from ${node}`);
      hangUp();
    };
    let timer = setTimeout(giveUp, Math.min(timeout, 5000)); // for the handshake
    client.once('ready', () => {
      clearTimeout(timer);
      timer = setTimeout(giveUp, timeout);
    });
    signal.addEventListener('abort', hangUp);
    try {
      return await client.call(...command);
    } catch (error) {
      failure = cause ?? error;
      if (!isRetryable(failure)) break;
    } finally {
      clearTimeout(timer);
      signal.removeEventListener('abort', hangUp);
      hangUp();
    }
  }
  throw failure;
}

// Waits for a permit and returns its fencing token.
async function acquire(holder, signal) {
  const end = performance.now() + wait;
  for (let warned = false; ; warned = true) {
    const left = Math.max(Math.ceil(end - performance.now()), 0);
    try {
      const grant = await send(
        ['SEM.ACQUIRE', key, 'HOLDER', holder, 'CAPACITY', capacity, 'LEASE', lease, 'WAIT', left], left + 5000, signal);
      if (!grant) break;
      await renew(holder, grant[1]); // the age of the grant is unknown
      return grant[1];
    } catch (error) {
      if (performance.now() >= end || signal.aborted || !isRetryable(error)) throw new Error(`no permit: ${error.message}`);
      if (!warned) console.error(`server unavailable, retrying for ${wait / 1000} s: ${error.message}`);
    }
    await sleep(500, null, { signal });
  }
  throw new Error('timed out waiting for a permit');
}

// Renews the lease and schedules an exit shortly before it expires.
let exitTimer, finished = false;
async function renew(holder, token) {
  const sentAt = performance.now();
  const granted = await send(['SEM.RENEW', key, holder, 'TOKEN', token]); // 0: the permit is lost
  if (finished) return;
  clearTimeout(exitTimer);
  exitTimer = setTimeout(() => {
    console.error('permit lost');
    process.exit(76);
  }, sentAt + granted - lease / 10 - performance.now());
}

// Renews every third of the lease, or every second after a failure.
async function keepAlive(holder, token) {
  for (let pause = lease / 3; !finished;) {
    await sleep(pause);
    try {
      if (!finished) await renew(holder, token);
      pause = lease / 3;
    } catch (error) {
      if (pause !== 1000) console.error('renewal failed, retrying:', error.message);
      pause = 1000;
    }
  }
}

// Leaves the queue and releases the permit. If that fails, the lease expires.
async function release(holder, token) {
  try {
    await send(['SEM.CANCEL', key, holder], 1500);
    await send(['SEM.RELEASE', key, holder], 1500);
  } catch (error) {
    if (token) console.error(`release failed, the lease expires within ${lease / 1000} s: ${error.message}`);
  }
}

async function main(signal) {
  const holder = `${os.hostname()}-${randomUUID()}`; // unique to this run
  let token;
  try {
    token = await acquire(holder, signal);
    keepAlive(holder, token);
    await work(signal);
  } finally {
    finished = true;
    clearTimeout(exitTimer);
    await release(holder, token);
  }
}

const stop = new AbortController();
for (const name of ['SIGINT', 'SIGTERM']) {
  process.on(name, (_, number) => {
    stop.abort(128 + number);
    setTimeout(() => process.exit(128 + number), 2000); // even if the job or a server hangs
  });
}
main(stop.signal).then(() => process.exit(0), (error) => {
  if (stop.signal.aborted) process.exit(stop.signal.reason);
  console.error(error.message);
  process.exit(1);
});
