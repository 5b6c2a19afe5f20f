import { EventEmitter } from "node:events";
import type { Address } from "./address.js";
import { clamp, sleep, startTimer, Watchdog } from "./async.js";
import { clearInterval, clearTimeout, performance, setImmediate, setInterval } from "./clock.js";
import { Commands, type Result, type SendOptions } from "./commands.js";
import type { Connection } from "./connection.js";
import { Dialer, MIN_PAUSE_MS, summarize } from "./dialer.js";
import { isUnreachable, SemserverError, UnavailableError } from "./errors.js";
import { closedError } from "./lifetime.js";
import { type Command, ErrorReply, type Reply } from "./resp.js";

const PING_INTERVAL_MS = 1000;
const FIRST_BACKOFF_MS = 50;
/** Well within the 5 seconds for which a server keeps the queue position of a disconnected waiter. */
const MAX_BACKOFF_MS = 500;
/** How long a new request waits for a connection during an outage. */
const OUTAGE_WAIT_MS = 100;
const MIN_RETRY_WINDOW_MS = 2000;

interface Events {
  /** The connection is about to write. Listeners add their commands, which come last. */
  write: [connection: Connection];
  /** The connection has failed, and its unanswered commands will get no reply. */
  disconnect: [error: SemserverError];
  /** An outage has begun, or goes on with this error. */
  outage: [error: SemserverError];
  /** An outage has ended. */
  recovery: [];
}

/** Keeps one healthy connection open from the first request on, and declares an outage if it finds none. */
export class Failover extends EventEmitter<Events> {
  readonly retryTimeoutMs: number;
  /** In the order of the next attempts. */
  readonly #dialers: Dialer[];
  readonly #commands = new Commands(() => this.requestWrite());
  readonly #closing = new AbortController();
  #started = false;
  #connection: Connection | undefined;
  #writeScheduled = false;

  /** How the attempts on each address have failed. Invariant: it is empty while there is a connection. */
  readonly #failures = new Map<Dialer, { error: SemserverError; at: number }>();
  /** Whether there has been no connection for `retryTimeoutMs`. */
  #overdue = false;
  /** Invariant: it is never set while there is a connection. */
  #outage: SemserverError | undefined;
  /** Doubles with each round of attempts. Only a health check resets it, so a flapping server causes no busy loop. */
  #backoffMs = 0;
  /** Cuts the current pause short. */
  #endBackoff: (() => void) | undefined;
  /** Shared by the requests that wait for a connection during an outage, which keeps them in order. */
  #probe: PromiseWithResolvers<void> | undefined;

  constructor(addresses: Address[], retryTimeoutMs: number) {
    super();
    this.retryTimeoutMs = retryTimeoutMs;
    this.#dialers = addresses.map((address) => new Dialer(address));
  }

  /** The error with which requests fail, during an outage. */
  get outage(): SemserverError | undefined {
    return this.#outage;
  }

  /** Why there is no connection. It is undefined while there is one, and until an attempt to connect has failed. */
  get failure(): SemserverError | undefined {
    if (this.#failures.size === 0) return undefined;
    return summarize([...this.#failures.values()].map(({ error }) => error));
  }

  /** During an outage, gives the client a moment to find a server, and throws if it does not. */
  async probe(): Promise<void> {
    if (!this.#outage) return;

    if (!this.#probe) {
      const probe = Promise.withResolvers<void>();
      const timer = startTimer(OUTAGE_WAIT_MS, () => this.#endProbe());
      void probe.promise.then(() => clearTimeout(timer));
      this.#probe = probe;
      this.#endBackoff?.();
    }
    await this.#probe.promise;
    if (this.#outage) throw this.#outage;
  }

  /** Returns how long to retry a command that is pointless after `limitMs`. */
  retryWindowMs(limitMs = Infinity): number {
    return Math.max(Math.min(limitMs, this.retryTimeoutMs), MIN_RETRY_WINDOW_MS);
  }

  /** Sends an idempotent command until a server answers it. `T` is the reply that the protocol specifies. */
  send<T extends Reply>(command: Command, options: SendOptions): Promise<Result<T>> {
    if (this.#closing.signal.aborted) return Promise.reject(this.#closing.signal.reason);
    return this.#commands.send(command, options) as Promise<Result<T>>;
  }

  /** Schedules a write. All commands from one turn of the event loop share it. */
  requestWrite(): void {
    if (!this.#started) {
      this.#started = true;
      this.#run().catch((cause) => this.#closeAfterCrash(cause));
    }
    if (this.#writeScheduled || !this.#connection) return;

    this.#writeScheduled = true;
    setImmediate(() => this.#write());
  }

  /** Disconnects for good, and fails the unanswered commands. */
  close(error = closedError()): void {
    this.#closing.abort(error);
    this.#commands.failAll(error);
    this.#connection?.fail("the client is closed");
  }

  /** Closes the client after `#run` has crashed, or requests would wait forever. No request fails open. */
  #closeAfterCrash(cause: unknown): void {
    const error = new SemserverError(`the client has stopped after an unexpected error: ${cause}`, { cause });
    this.close(error);

    this.#connection = undefined;
    this.#failures.clear(); // the earlier failures could still let a request fail open
    this.#outage = error;
    this.emit("outage", error);
  }

  #write(): void {
    this.#writeScheduled = false;
    const connection = this.#connection;
    if (!connection) return;

    this.#commands.write(connection);
    this.emit("write", connection);
    connection.flush();
  }

  async #run(): Promise<void> {
    while (!this.#closing.signal.aborted) {
      const connection = await this.#connect();
      if (connection) await this.#use(connection);
    }
  }

  /** Tries the addresses in turn until a server is ready. Returns undefined if the client closes first. */
  async #connect(): Promise<Connection | undefined> {
    const watchdog = new Watchdog(this.retryTimeoutMs, () => {
      this.#overdue = true;
      this.#checkOutage();
    });

    let connection: Connection | undefined;
    while (!connection && !this.#closing.signal.aborted) {
      await this.#backOff();
      connection = await this.#tryEachAddress();
      if (!connection) this.#endProbe(); // the requests that wait for this round can fail now
    }
    watchdog.stop();
    return connection;
  }

  /** Pauses before a round of attempts. A request that arrives during an outage ends the pause. */
  async #backOff(): Promise<void> {
    // The jitter spreads the clients of a server that has restarted.
    const delayMs = this.#backoffMs * (0.5 + Math.random() / 2);
    this.#backoffMs = clamp(2 * this.#backoffMs, FIRST_BACKOFF_MS, MAX_BACKOFF_MS);
    if (delayMs === 0 || this.#probe) return;

    await new Promise<void>((resolve) => {
      this.#endBackoff = resolve;
      startTimer(delayMs, resolve);
    });
  }

  async #tryEachAddress(): Promise<Connection | undefined> {
    const { signal } = this.#closing;
    for (const dialer of [...this.#dialers]) {
      if (signal.aborted) break;

      // Whether this attempt fails now or its connection fails later, the other addresses come first then.
      this.#dialers.shift();
      this.#dialers.push(dialer);
      try {
        return await dialer.dial(signal);
      } catch (error) {
        if (!signal.aborted) this.#recordFailure(dialer, error as SemserverError);
      }
      await sleep(MIN_PAUSE_MS);
    }
    return undefined;
  }

  #recordFailure(dialer: Dialer, error: SemserverError): void {
    // Behind a balancer, one address can lead to a dead server and to one that is full or rejects the login. The answer
    // of the live one counts for a while, so that the client does not fail open in between.
    const now = performance.now();
    const previous = this.#failures.get(dialer);
    const answeredRecently = previous && !isUnreachable(previous.error) && now - previous.at < this.retryWindowMs();
    const keepPrevious = answeredRecently && isUnreachable(error);
    if (!keepPrevious) this.#failures.set(dialer, { error, at: now });

    this.#checkOutage();
    this.#commands.dialFailed(error);
  }

  /** Declares an outage once every address has failed, and either the time is up or a retry cannot help. */
  #checkOutage(): void {
    if (this.#failures.size < this.#dialers.length) return;

    const errors = [...this.#failures.values()].map(({ error }) => error);
    const retryCanHelp = errors.some((error) => error instanceof UnavailableError);
    if (retryCanHelp && !this.#overdue) return;

    const error = summarize(errors);
    this.#outage = isUnreachable(error) ? new UnavailableError(`no server is available: ${error.message}`) : error;
    this.#commands.failFast(this.#outage);
    this.emit("outage", this.#outage);
  }

  #endProbe(): void {
    this.#probe?.resolve();
    this.#probe = undefined;
  }

  /** Sends all commands on a connection until it fails. */
  async #use(connection: Connection): Promise<void> {
    if (this.#closing.signal.aborted) {
      connection.fail("the client is closed");
      return;
    }

    const recovered = this.#outage !== undefined;
    this.#connection = connection;
    this.#failures.clear();
    this.#overdue = false;
    this.#outage = undefined;
    if (recovered) this.emit("recovery");
    this.#endProbe();
    this.requestWrite();

    const healthCheck = this.#startHealthCheck(connection);
    const error = await connection.closed;
    clearInterval(healthCheck);

    this.#connection = undefined;
    this.#commands.disconnected(error);
    this.emit("disconnect", error);
  }

  /** Pings the server. If it does not answer at all, the connection notices that itself. */
  #startHealthCheck(connection: Connection): NodeJS.Timeout {
    let unanswered = false;
    let failedBefore = false;

    const onReply = (reply: Reply) => {
      unanswered = false;
      if (!(reply instanceof ErrorReply)) {
        failedBefore = false;
        this.#backoffMs = 0;
      } else if (reply.code === "CLUSTERDOWN" && !failedBefore) {
        // An election is shorter than the interval, and not worth resending thousands of waits.
        failedBefore = true;
      } else {
        connection.fail(reply.text);
      }
    };

    const ping = () => {
      if (unanswered) return;
      unanswered = true;
      connection.send(["SEM.PING"], onReply);
      this.requestWrite();
    };
    return setInterval(ping, PING_INTERVAL_MS).unref();
  }
}
