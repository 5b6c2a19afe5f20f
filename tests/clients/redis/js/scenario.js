'use strict';
// The scenario for Node.js clients. A library provides open(variable, {resp, username, password, ca}),
// longWait(client, key), flattens (true if maps are decoded as lists) and notes for the report. A client
// provides send, sendBytes, pipeline, transaction, close and the functions of its example.

const readline = require('node:readline');
const { readFileSync } = require('node:fs');
const { variable, check, until, fields, infoFields, waited, watched } = require('./helpers');

const WAIT = 30_000; // never reached
const PAIRS = 100;

class Scenario {
  #library;
  #client; // with default settings
  #used = []; // semaphores for the final leak check
  #a; // the semaphore of the first steps
  #second; // token granted to the waiter
  #harness = readline.createInterface({ input: process.stdin })[Symbol.asyncIterator]();

  constructor(library) {
    this.#library = library;
  }

  async runAll() {
    const steps = {
      connect2: () => this.#connect2(), connect3: () => this.#connect3(), create: () => this.#create(),
      acquire: () => this.#acquire(), wait: () => this.#wait(), timeout: () => this.#timeOut(), renew: () => this.#renew(),
      release2: () => this.#releaseTwice(), pipeline: () => this.#pipeline(), transaction: () => this.#transaction(),
      binary: () => this.#binary(), errors: () => this.#errors(), blocking: () => this.#blocking(),
      restart: () => this.#restart(), password: () => this.#password(), tls: () => this.#tls(), clean: () => this.#clean(),
    };
    for (const [name, run] of Object.entries(steps)) {
      let outcome = 'ok';
      let detail;
      try {
        detail = (await run()) ?? '';
      } catch (error) {
        [outcome, detail] = ['failed', `${error.name}: ${error.message}`];
      }
      console.log([name, outcome, detail.replace(/\s+/g, ' ')].join('\t'));
    }
    process.exit(0); // open clients would keep Node.js running
  }

  /** Returns a semaphore key and registers it for the final leak check. */
  #name(suffix) {
    this.#used.push(variable('SEMSERVER_KEY') + suffix);
    return this.#used.at(-1);
  }

  async #semaphore(suffix, capacity = 1) {
    const key = this.#name(suffix);
    check('CREATE', await this.#client.send('SEM.CREATE', key, capacity), 'OK');
    return key;
  }

  async #connect2() {
    const client = await this.#library.open('SEMSERVER_ADDR', { resp: 2 });
    await this.#speaks(2, client);
    await client.close();
  }

  async #connect3() {
    this.#client = await this.#library.open('SEMSERVER_ADDR', {});
    await this.#speaks(3, this.#client);
    return 'by default';
  }

  async #speaks(resp, client) {
    check('RESP', (await client.send('CLIENT', 'INFO')).match(/resp=(\d)/)[1], String(resp));
    const key = this.#name(`resp${resp}`);
    check('lease', (await client.acquire(key, 'one')).lease, 30_000);
    check('capacity', (await infoFields(client, key)).capacity, 8);
    check('SEM.INFO is a list', Array.isArray(await client.send('SEM.INFO', key)), resp === 2 || this.#library.flattens);
    check('released', await client.send('SEM.RELEASE', key, 'one'), 1);
  }

  async #create() {
    this.#a = await this.#semaphore('a');
    check('capacity', (await infoFields(this.#client, await this.#semaphore('c', 3))).capacity, 3);
  }

  async #acquire() {
    const grant = fields(await this.#client.send('SEM.ACQUIRE', this.#a, 'HOLDER', 'slots', 'LEASE', 60_000, 'DETAILS'));
    check('token is a positive integer', Number.isSafeInteger(grant.token) && grant.token > 0, true);
    check('slots', grant.slots, [[0, 0]]);
    check('released', await this.#client.send('SEM.RELEASE', this.#a, 'slots'), 1);
    const { token, slot, lease } = await this.#client.acquire(this.#a, 'first');
    check('token grows', token > grant.token, true);
    check('slot and lease', [slot, lease], [0, 30_000]);
    check('none left', await this.#client.acquire(this.#a, 'nobody'), null);
  }

  async #wait() {
    const before = await this.#client.acquire(this.#a, 'first');
    const waiter = this.#client.acquireWaiting(this.#a, 'second', WAIT);
    await until('second is queued', async () => (await waited(this.#client, this.#a, 'second')) >= 0);
    check('released', await this.#client.send('SEM.RELEASE', this.#a, 'first'), 1);
    this.#second = (await waiter).token;
    check('its token is greater', this.#second > before.token, true);
  }

  async #timeOut() {
    check('reply after WAIT', await this.#client.acquireWaiting(this.#a, 'third', 200), null);
  }

  async #renew() {
    check('lease', await this.#client.renew(this.#a, 'second', this.#second), 30_000);
    check('lease with an old token', await this.#client.renew(this.#a, 'second', this.#second - 1), 0);
  }

  async #releaseTwice() {
    check('with an old token', await this.#client.release(this.#a, 'second', this.#second - 1), 0);
    check('first time', await this.#client.release(this.#a, 'second', this.#second), 1);
    check('second time', await this.#client.release(this.#a, 'second', this.#second), 0);
  }

  async #pipeline() {
    const key = await this.#semaphore('p');
    const commands = [];
    for (let i = 0; i < PAIRS; i++) {
      commands.push(['SEM.ACQUIRE', key, 'HOLDER', `h${i}`], ['SEM.RELEASE', key, `h${i}`]);
    }
    const replies = await this.#client.pipeline(commands);
    check('replies', replies.length, 2 * PAIRS);
    for (let i = 0; i < PAIRS; i++) check('pair', [replies[2 * i][0], replies[2 * i + 1]], [`h${i}`, 1]);
    return this.#library.words.pipeline;
  }

  async #transaction() {
    const [x, y] = [await this.#semaphore('x'), await this.#semaphore('y')];
    const both = await this.#client.transaction([['SEM.ACQUIRE', x, 'HOLDER', 'tx'], ['SEM.ACQUIRE', y, 'HOLDER', 'ty']]);
    check('holders', both.map((grant) => grant[0]), ['tx', 'ty']);
    check('x released', await this.#client.send('SEM.RELEASE', x, 'tx'), 1);
    check('y released', await this.#client.send('SEM.RELEASE', y, 'ty'), 1);
    return this.#library.words.transaction;
  }

  async #binary() {
    const key = await this.#semaphore('b');
    const holder = Buffer.from(Array.from({ length: 256 }, (_, i) => i));
    const [granted] = await this.#client.sendBytes('SEM.ACQUIRE', key, 'HOLDER', holder);
    check('holder in the grant', Buffer.compare(granted, holder), 0);
    const [, rows] = await this.#client.sendBytes('SEM.HOLDERS', key);
    check('holder is listed', rows.map((row) => Buffer.compare(row[0], holder)), [0]);
    check('released', await this.#client.sendBytes('SEM.RELEASE', key, holder), 1);
    return this.#library.words.binary;
  }

  async #errors() {
    const key = await this.#semaphore('e', 2);
    await this.#client.acquire(key, 'e');
    await this.#refused('NOSEM ', 'SEM.INFO', `${key}nosuch`);
    await this.#refused('CONFLICT ', 'SEM.ACQUIRE', key, 'HOLDER', 'e', 'PERMITS', 2);
    await this.#refused('ERR LEASE ', 'SEM.ACQUIRE', key, 'LEASE', 'x');
    await this.#refused('ERR unknown command', 'SEM.NOSUCH', key);
    await this.#client.send('SEM.RELEASE', key, 'e');
    return this.#library.words.errors;
  }

  /** Expects an error reply with the given prefix. */
  async #refused(prefix, ...words) {
    const error = await this.#client.send(...words).then((reply) => { throw new Error(`got ${reply}, want ${prefix}`); }, (e) => e);
    check('class', error instanceof this.#library.Refusal, true);
    check('message', error.message.slice(0, prefix.length), prefix);
  }

  async #blocking() {
    return this.#library.longWait(this.#client, this.#name('longWait'));
  }

  /** Restarts the server while one client waits and another is idle. */
  async #restart() {
    const key = await this.#semaphore('r');
    await this.#client.acquire(key, 'owner');
    const other = await this.#library.open('SEMSERVER_ADDR', {});
    const wait = watched(other.send('SEM.ACQUIRE', key, 'HOLDER', 'waiter', 'WAIT', WAIT));
    await until('the waiter is queued', async () => (await waited(this.#client, key, 'waiter')) >= 0);
    console.log('restart');
    check('the harness says', (await this.#harness.next()).value, 'restarted');
    const failures = [];
    await until('a command works again', async () => {
      try {
        return (await infoFields(this.#client, key)).in_use === 1;
      } catch (error) {
        failures.push(error.message);
        return false;
      }
    });
    await until('the wait has ended, or been sent again', async () => wait.settled || (await waited(this.#client, key, 'waiter')) >= 0);
    const ended = wait.settled && `is rejected (${wait.error?.message ?? wait.value})`;
    // Retry with the same holder, as an application would.
    const again = ended ? this.#client.acquireWaiting(key, 'waiter', WAIT) : null;
    await until('the waiter is queued again', async () => (await waited(this.#client, key, 'waiter')) >= 0);
    check('released', await this.#client.send('SEM.RELEASE', key, 'owner'), 1);
    if (again) await again;
    else await until('a grant', () => wait.settled);
    check('released', await this.#client.send('SEM.RELEASE', key, 'waiter'), 1);
    await other.close();
    const first = failures.length ? `${failures[0]} at first` : 'the next command works';
    return `${first}, it reconnects; a pending wait ${ended || 'is sent again'}`;
  }

  async #password() {
    const [username, password] = [variable('SEMSERVER_USER'), variable('SEMSERVER_PASSWORD')];
    const right = await this.#library.open('SEMSERVER_AUTH_ADDR', { username, password });
    check('PING', await right.send('PING'), 'PONG');
    await right.close();
    const wrong = await this.#authError({ username, password: 'wrong' });
    check('a wrong password', wrong.split(' ')[0], this.#library.words.wrongPassword);
    check('without one', (await this.#authError({})).split(' ')[0], 'NOAUTH');
    return `wrong password: ${wrong}`;
  }

  /** Returns the error that an unauthenticated client gets. */
  async #authError(options) {
    return this.#library.open('SEMSERVER_AUTH_ADDR', options)
      .then((client) => client.send('PING')).then(() => 'no error', (error) => error.message);
  }

  async #tls() {
    const client = await this.#library.open('SEMSERVER_TLS_ADDR', { ca: readFileSync(variable('SEMSERVER_TLS_CA')) });
    check('PING', await client.send('PING'), 'PONG');
    await client.close();
  }

  async #clean() {
    for (const key of this.#used) {
      const { in_use: held, waiters } = await infoFields(this.#client, key);
      check(`${key}: in use, waiters`, [held, waiters], [0, 0]);
    }
  }
}

module.exports = { Scenario };
