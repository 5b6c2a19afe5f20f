'use strict';
// Runs the scenario with node-redis.

const { createClient, SimpleError, RESP_TYPES } = require('redis');
const permits = require('./permits');
const { address, check, until, infoFields, waited } = require('../helpers');
const { Scenario } = require('../scenario');

const TIMEOUT = 3000; // slow machines must be able to connect
const WAIT = 120_000; // longer than any client timeout

const texts = (words) => words.map((word) => (Buffer.isBuffer(word) ? word : String(word)));

class Client {
  constructor(redis) { this.redis = redis; }

  send(...words) { return this.redis.sendCommand(texts(words)); }

  sendBytes(...words) {
    return this.redis.withTypeMapping({ [RESP_TYPES.BLOB_STRING]: Buffer }).sendCommand(texts(words));
  }

  pipeline(commands) { return Promise.all(commands.map((words) => this.send(...words))); }

  transaction(commands) {
    const batch = this.redis.multi();
    for (const words of commands) batch.addCommand(texts(words));
    return batch.exec();
  }

  acquire(key, holder) { return permits.acquire(this.redis, key, holder); }

  acquireWaiting(key, holder, wait) { return permits.acquireWaiting(this.redis, key, holder, wait); }

  renew(key, holder, token) { return permits.renew(this.redis, key, holder, token); }

  release(key, holder, token) { return permits.release(this.redis, key, holder, token); }

  async close() { this.redis.destroy(); }
}

async function open(name, { resp, username, password, ca, timeout }) {
  const redis = createClient({
    ...(resp && { RESP: resp }),
    ...(password && { username, password }),
    socket: { ...address(name), ...(ca && { tls: true, ca }), ...(timeout && { socketTimeout: timeout }) },
  });
  redis.on('error', () => {}); // the pending command gets the error too
  await connected(redis);
  return new Client(redis);
}

/** With a wrong password, the client keeps reconnecting and only emits error events. */
async function connected(redis) {
  const failed = new Promise((_, reject) => { redis.once('error', reject); });
  try {
    await Promise.race([redis.connect(), failed]);
  } catch (error) {
    redis.destroy();
    throw error;
  }
}

/** Tests a long WAIT, with and without a timeout. */
async function longWait(owner, key) {
  await owner.send('SEM.CREATE', key, 1);
  await owner.acquire(key, 'owner');
  const impatient = await open('SEMSERVER_ADDR', { timeout: TIMEOUT });
  const begin = Date.now();
  const error = await impatient.send('SEM.ACQUIRE', key, 'HOLDER', 'impatient', 'WAIT', WAIT).then((reply) => new Error(`got ${reply}`), (e) => e);
  check('error', error.constructor.name, 'SocketTimeoutError');
  const seconds = ((Date.now() - begin) / 1000).toFixed(0);
  await until('impatient has left the queue', async () => (await infoFields(owner, key)).waiters === 0);
  await impatient.close();
  const patient = owner.acquireWaiting(key, 'patient', WAIT);
  await until('the patient one waits longer', async () => (await waited(owner, key, 'patient')) > TIMEOUT + 1000);
  await owner.send('SEM.RELEASE', key, 'owner');
  check('a grant', (await patient).lease, 30_000);
  check('released', await owner.send('SEM.RELEASE', key, 'patient'), 1);
  return `no timeout by default; with socketTimeout of ${TIMEOUT} ms: rejects ${error.constructor.name} after ${seconds} s, and the waiter `
    + 'leaves the queue with the connection';
}

new Scenario({
  open,
  longWait,
  Refusal: SimpleError,
  flattens: false,
  words: {
    pipeline: 'what is sent in one tick, by Promise.all',
    transaction: 'multi()',
    binary: 'by withTypeMapping, BLOB_STRING as Buffer',
    errors: 'SimpleError, whose message begins with the code',
    wrongPassword: 'WRONGPASS',
  },
}).runAll();
