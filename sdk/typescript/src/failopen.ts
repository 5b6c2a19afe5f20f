import { type Deferred, deferred, MAX_TIMER_MS, startTimer } from "./async.js";
import { isUnreachable, UnavailableError, warn } from "./errors.js";
import type { Failover } from "./failover.js";

/** A request that could not reach a server, and wants to run without a permit. */
export interface Request {
  name: string;
  /** How many may run without a permit at once. */
  limit: number;
  /** How long it sleeps once the limit has admitted it. */
  delayMs: number;
  /** When the request stops waiting for the limit to admit it. */
  deadline: number;
  /** Why it could not reach a server. */
  cause: Error;
}

/** A request at a gate. It is queued, and then counts toward the limit during its delay and its work. */
export interface Ticket {
  readonly request: Request;
  /** Resolves to "run" after the delay, or to "retry" if a server answers before that. */
  readonly decision: Deferred<"run" | "retry">;
  /** The deadline while the ticket is queued, and then the delay. */
  timer?: NodeJS.Timeout;
}

/** The work of one semaphore that has no permit, and the queue for it. */
interface Gate {
  /** The tickets that have left the queue, and the leases that ran out in an outage. */
  readonly running: Set<object>;
  /** Invariant: `running` has reached the limit of the first ticket. */
  readonly queue: Set<Ticket>;
}

/** Limits and spreads the work that a client runs without a permit. */
export class FailOpen {
  /** By the name of the semaphore. Invariant: something runs at each gate. */
  readonly #gates = new Map<string, Gate>();
  /** The tickets that have no decision yet, oldest first. */
  readonly #undecided = new Set<Ticket>();
  /** Whether this outage has been reported. */
  #warned = false;

  constructor(failover: Failover) {
    failover.on("recovery", () => {
      this.#warned = false;
      this.#retryAll();
    });
    failover.on("outage", (error) => {
      // A server is back, but it is full or rejects the login. The requests must fail with that error.
      if (!isUnreachable(error)) this.#retryAll();
    });
  }

  /** Queues a request. The caller must pass the ticket to `leave` when it gives up or its work ends. */
  join(request: Request): Ticket {
    const ticket: Ticket = { request, decision: deferred() };
    this.#undecided.add(ticket);

    const { running, queue } = this.#gateOf(request.name);
    const nextInLine = queue.size === 0 && running.size < request.limit;
    if (nextInLine || request.limit === Infinity) {
      this.#admit(ticket);
      return ticket;
    }

    queue.add(ticket);

    // A wait that is too long for a timer has no limit here.
    const waitMs = request.deadline - performance.now();
    if (waitMs <= MAX_TIMER_MS) ticket.timer = startTimer(waitMs, () => this.#expire(ticket));
    return ticket;
  }

  /** Stops counting a ticket, or takes it out of the queue. It is idempotent. */
  leave(ticket: Ticket): void {
    this.#remove(ticket);
    this.#advance(ticket.request.name);
  }

  /** Counts work that already runs toward the limit, even beyond it. Returns a function to call at its end. */
  adopt(name: string): () => void {
    const work = {};
    const { running } = this.#gateOf(name);
    running.add(work);
    return () => {
      running.delete(work);
      this.#advance(name);
    };
  }

  #gateOf(name: string): Gate {
    const gate = this.#gates.get(name) ?? { running: new Set(), queue: new Set() };
    this.#gates.set(name, gate);
    return gate;
  }

  #remove(ticket: Ticket): void {
    clearTimeout(ticket.timer);
    this.#undecided.delete(ticket);

    const { running, queue } = this.#gateOf(ticket.request.name);
    running.delete(ticket);
    queue.delete(ticket);
  }

  /** Admits queued tickets, in order, while their limits allow it. */
  #advance(name: string): void {
    const { running, queue } = this.#gateOf(name);
    for (const ticket of queue) {
      if (running.size >= ticket.request.limit) break;
      queue.delete(ticket);
      this.#admit(ticket);
    }
    if (running.size === 0) this.#gates.delete(name);
  }

  #admit(ticket: Ticket): void {
    const { name, delayMs } = ticket.request;
    this.#gateOf(name).running.add(ticket);

    clearTimeout(ticket.timer);
    if (delayMs === 0) this.#start(ticket);
    else ticket.timer = startTimer(delayMs, () => this.#start(ticket));
  }

  #start(ticket: Ticket): void {
    if (!this.#warned) warn(`running without permits: ${ticket.request.cause.message}`);
    this.#warned = true;

    this.#undecided.delete(ticket);
    ticket.decision.resolve("run");
  }

  #expire(ticket: Ticket): void {
    const { name, cause } = ticket.request;
    this.leave(ticket);
    ticket.decision.reject(new UnavailableError(`"${name}" has reached its failOpenLimit, and ${cause.message}`));
  }

  /** Sends all requests that have not started back to the server, in order. */
  #retryAll(): void {
    // All are removed before any queue advances, or removing one would start the next.
    const tickets = [...this.#undecided];
    for (const ticket of tickets) this.#remove(ticket);

    for (const ticket of tickets) {
      this.#advance(ticket.request.name);
      ticket.decision.resolve("retry");
    }
  }
}
