'use strict';
// Runs the scenario with ioredis.

const { Redis, ReplyError } = require('ioredis');
const permits = require('./permits');
const { address, check, until, waited } = require('../helpers');
const { Scenario } = require('../scenario');

const TIMEOUT = 1000;
const WAIT = 120_000; // longer than any client timeout

class Client {
  constructor(redis) {
    this.redis = redis;
    redis.on('error', () => {}); // the pending command gets the error too
  }

  send(...words) { return this.redis.call(...words); }

  sendBytes(...words) { return this.redis.callBuffer(...words); }

  pipeline(commands) { return this.#batch(this.redis.pipeline(), commands); }

  transaction(commands) { return this.#batch(this.redis.multi(), commands); }

  async #batch(batch, commands) {
    for (const words of commands) batch.call(...words);
    return (await batch.exec()).map(([error, reply]) => {
      if (error) throw error;
      return reply;
    });
  }

  acquire(key, holder) { return permits.acquire(this.redis, key, holder); }

  acquireWaiting(key, holder, wait) { return permits.acquireWaiting(this.redis, key, holder, wait); }

  renew(key, holder, token) { return permits.renew(this.redis, key, holder, token); }

  release(key, holder, token) { return permits.release(this.redis, key, holder, token); }

  async close() { this.redis.disconnect(); }
}

async function open(name, { resp, username, password, ca, timeout }) {
  return new Client(new Redis({
    ...address(name),
    ...(resp && { protocol: resp }),
    ...(password && { username, password }),
    ...(ca && { tls: { ca } }),
    ...(timeout && { commandTimeout: timeout }),
  }));
}

/** Tests a long WAIT, with and without a timeout. */
async function longWait(owner, key) {
  await owner.send('SEM.CREATE', key, 1);
  await owner.acquire(key, 'owner');
  const impatient = await open('SEMSERVER_ADDR', { timeout: TIMEOUT });
  await until('it is connected', () => impatient.send('PING').then(() => true, () => false));
  const error = await impatient.send('SEM.ACQUIRE', key, 'HOLDER', 'impatient', 'WAIT', WAIT).then((reply) => new Error(`got ${reply}`), (e) => e);
  check('error', error.message, 'Command timed out');
  await until('impatient is still queued', async () => (await waited(owner, key, 'impatient')) > TIMEOUT);
  await impatient.close();
  await until('impatient has left the queue', async () => (await waited(owner, key, 'impatient')) < 0);
  const patient = owner.acquireWaiting(key, 'patient', WAIT);
  await until('the patient one waits longer', async () => (await waited(owner, key, 'patient')) > 2 * TIMEOUT);
  await owner.send('SEM.RELEASE', key, 'owner');
  check('a grant', (await patient).lease, 30_000);
  check('released', await owner.send('SEM.RELEASE', key, 'patient'), 1);
  return 'no timeout by default; with commandTimeout: rejects "Command timed out", the connection stays open and the waiter queued, '
    + 'until disconnect()';
}

new Scenario({
  open,
  longWait,
  Refusal: ReplyError,
  flattens: true,
  words: {
    pipeline: 'pipeline()',
    transaction: 'multi()',
    binary: 'by callBuffer',
    errors: 'ReplyError, whose message begins with the code',
    wrongPassword: 'WRONGPASS',
  },
}).runAll();
