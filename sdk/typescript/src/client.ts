import { Acquisition } from "./acquisition.js";
import { parseAddresses } from "./address.js";
import {
  type CreateOptions,
  createArguments,
  type GroupOptions,
  groupArguments,
  type Holder,
  type Info,
  type PauseOptions,
  parseHolder,
  parseInfo,
  parseUsage,
  parseWaiter,
  pauseArguments,
  resizeArguments,
  type Settings,
  type Usage,
  type Waiter,
} from "./admin.js";
import { sleep } from "./async.js";
import { performance } from "./clock.js";
import { RETRY_DELAY_MS } from "./commands.js";
import type { Context } from "./context.js";
import { hasCode, ServerError } from "./errors.js";
import { FailOpen } from "./failopen.js";
import { Failover } from "./failover.js";
import { parseHandle } from "./handle.js";
import { KeptReleases } from "./keptreleases.js";
import { Lease } from "./lease.js";
import { Lifetime } from "./lifetime.js";
import {
  type ClientOptions,
  checkAcquireOptions,
  checkClientOptions,
  checkCount,
  checkDuration,
  checkString,
} from "./options.js";
import { type AcquireOptions, Permit } from "./permit.js";
import type { Command, Reply } from "./resp.js";
import { Waits } from "./waits.js";

const DEFAULT_RETRY_TIMEOUT_MS = 10_000;
/** The most rows that the server returns at once. */
const PAGE_SIZE = 1000;

/** A client to share within a process. It connects on first use, and does not keep an idle process alive. */
export class Client {
  readonly #context: Context;

  /** @throws `TypeError` or `RangeError` if an option, an address or the login is invalid. */
  constructor(options: ClientOptions = {}) {
    checkClientOptions(options);
    const addresses = parseAddresses(options, process.env);

    const failover = new Failover(addresses, options.retryTimeoutMs ?? DEFAULT_RETRY_TIMEOUT_MS);
    this.#context = {
      failover,
      keptReleases: new KeptReleases(failover), // before `Waits`, whose poll must end each write
      waits: new Waits(failover),
      failOpen: new FailOpen(failover),
      lifetime: new Lifetime(),
      overruled: new Set(),
    };
  }

  /**
   * Waits for a permit. Release it with `await using` or {@link Permit.release}.
   * @throws `NoPermitError`, `UnavailableError`, `ServerError`, or the reason of `options.signal`.
   */
  async acquire(name: string, options: AcquireOptions = {}): Promise<Permit> {
    checkString("name", name);
    checkAcquireOptions(options);
    options.signal?.throwIfAborted();
    const { lifetime } = this.#context;
    lifetime.checkOpen();

    const acquisition = new Acquisition(this.#context, name, { ...options });
    const run = () => lifetime.track(acquisition.run());
    const permit = await (options.inside ? Permit.nest(options.inside, run) : run());

    // The work must not start if the lease ran out on its way here.
    if (permit.lost) {
      permit.settle(0);
      await permit.release();
      permit.check();
    }
    return permit;
  }

  /** Runs `work` with a permit. Throws the error of `work`, or else the reason of {@link Permit.signal}. */
  async withPermit<T>(name: string, options: AcquireOptions, work: (permit: Permit) => T | PromiseLike<T>): Promise<T> {
    const permit = await this.acquire(name, options);

    let result: T;
    try {
      result = await work(permit);
    } catch (error) {
      await permit.release();
      throw error;
    }
    await permit[Symbol.asyncDispose]();
    return result;
  }

  /**
   * Takes over a permit from {@link Permit.detach} of any library. Release it, or detach it again. It renews the lease,
   * and never acquires.
   * @throws `PermitLostError` if the permit has expired or was released. Any other error leaves the permit as it is.
   */
  async resume(handle: string): Promise<Permit> {
    const detached = parseHandle(handle);
    const { name, holder, token, slots } = detached;
    const { failOpen, lifetime } = this.#context;
    lifetime.checkOpen();

    // The work has failed open in the other process, and goes on without a permit.
    if (token === 0) return new Permit(name, holder, { leaveFailOpen: failOpen.enter(name) });

    const lease = await lifetime.track(Lease.resume(this.#context, detached));
    const loss = lease.currentLoss(); // the lease may have run out on its way here
    if (loss) throw loss.error;
    return new Permit(name, holder, { lease, slots });
  }

  /** Creates a semaphore. Throws a `ServerError` with the code `CONFLICT` if it exists with other settings. */
  async create(name: string, capacity: number, options: CreateOptions = {}): Promise<void> {
    checkCount("capacity", capacity);
    await this.#call("SEM.CREATE", name, [capacity, ...createArguments(options)]);
  }

  /** Changes the capacity of a semaphore, and the settings that are given. Shrinking revokes no permit. */
  async resize(name: string, capacity: number, settings: Settings = {}): Promise<Usage> {
    checkCount("capacity", capacity);
    return parseUsage(await this.#change("SEM.RESIZE", name, [capacity, ...resizeArguments(settings)]));
  }

  /** Gives a group its own limit, weight, rate or budget. Requires cluster mode. */
  async setGroup(name: string, group: string, options: GroupOptions): Promise<void> {
    checkString("group", group);
    await this.#change("SEM.GROUP", name, [group, ...groupArguments(options)]);
  }

  /** Stops the grants of a semaphore, or of one of its groups, for a time, as after HTTP 429. 0 resumes. */
  async pause(name: string, durationMs: number, options: PauseOptions = {}): Promise<void> {
    checkDuration("durationMs", durationMs);
    const args = [Math.ceil(durationMs), ...pauseArguments(options)];

    // A pause that begins or grows names no revision, because many processes send one at once.
    if (durationMs === 0) await this.#change("SEM.PAUSE", name, args);
    else await this.#call("SEM.PAUSE", name, args);
  }

  /** Returns the state and the settings of a semaphore. */
  async info(name: string): Promise<Info> {
    return parseInfo(await this.#call("SEM.INFO", name));
  }

  /** Lists the holders of a semaphore. A list of more than 1,000 is read in pages, so it is not a snapshot. */
  async holders(name: string): Promise<Holder[]> {
    const rows = await this.#list("SEM.HOLDERS", name);
    return rows.map(parseHolder);
  }

  /** Lists the waiters, like {@link holders}. Those of one group are in queue order. */
  async waiters(name: string): Promise<Waiter[]> {
    const rows = await this.#list("SEM.WAITERS", name);
    return rows.map(parseWaiter);
  }

  /** Fails pending acquires and disconnects. Held permits are lost but not released, as their work may still run. */
  async close(): Promise<void> {
    await this.#context.lifetime.close();
    this.#context.failover.close();
  }

  /** Closes the client at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Makes an administrative call with one command. */
  #call(verb: string, name: string, args: Command = []): Promise<Reply> {
    return this.#administer(name, (deadline) => this.#send([verb, name, ...args], deadline));
  }

  /**
   * Sends a change with the semaphore's current revision. An attempt that we have given up can still reach the server.
   * The revision keeps it from undoing a later change.
   */
  #change(verb: string, name: string, args: Command): Promise<Reply> {
    return this.#administer(name, async (deadline) => {
      for (;;) {
        const condition = await this.#revisionCondition(name, deadline);
        try {
          return await this.#send([verb, name, ...args, ...condition], deadline);
        } catch (error) {
          if (!hasCode(error, "CONFLICT")) throw error;
        }

        if (performance.now() >= deadline) {
          throw new ServerError(`CONFLICT "${name}" kept changing until the retry timeout; check it, and try again`);
        }
        await sleep(Math.random() * RETRY_DELAY_MS); // so that the losers do not collide again
      }
    });
  }

  /** Returns the arguments that name the current revision, or none if the user may not read it. */
  async #revisionCondition(name: string, deadline: number): Promise<Command> {
    try {
      const { revision } = parseInfo(await this.#send(["SEM.INFO", name], deadline));
      return ["IFREVISION", revision];
    } catch (error) {
      if (hasCode(error, "NOPERM")) return [];
      throw error;
    }
  }

  /** Runs the steps of an administrative call. They share one deadline, and `close` waits for all of them. */
  #administer(name: string, steps: (deadline: number) => Promise<Reply>): Promise<Reply> {
    checkString("name", name);
    const { failover, lifetime } = this.#context;
    lifetime.checkOpen();
    return lifetime.track(steps(performance.now() + failover.retryWindowMs()));
  }

  /** Sends an administrative command. During an outage, it fails like an acquire. */
  async #send(command: Command, deadline: number): Promise<Reply> {
    const { failover } = this.#context;
    if (failover.outage) await failover.probe();

    const { value } = await failover.send(command, { withinMs: deadline - performance.now(), failFast: true });
    return value;
  }

  async #list(verb: string, name: string): Promise<Reply[]> {
    const rows: Reply[] = [];
    let cursor = "0";
    do {
      const reply = await this.#call(verb, name, ["CURSOR", cursor, "COUNT", PAGE_SIZE]);
      const [next, page] = reply as [cursor: string | number, page: Reply[]];
      rows.push(...page);
      cursor = String(next);
    } while (cursor !== "0");
    return rows;
  }
}
