import { type Deferred, deferred, MAX_TIMER_MS, startTimer } from "./async.js";
import { isUnreachable, UnavailableError, warn } from "./errors.js";
import type { Failover } from "./failover.js";

/** A request that could not reach a server, and wants to run without a permit. */
export interface Request {
  name: string;
  /** How many may run without a permit at once. */
  limit: number;
  maxDelayMs: number;
  /** When the request stops waiting for a place below the limit. */
  deadline: number;
  /** Why it could not reach a server. */
  cause: Error;
}

/** A request's claim to a place. It is queued, then counts toward the limit during its delay and its work. */
export interface Ticket {
  readonly request: Request;
  /** Resolves to "run" after the delay, or to "retry" if a server answers before that. */
  readonly decision: Deferred<"run" | "retry">;
  /** The deadline while the ticket is queued, and then the delay. */
  timer?: NodeJS.Timeout;
}

/** The work of one semaphore that has no permit. */
interface Places {
  /** The tickets that have left the queue, and the leases that ran out in an outage. */
  readonly running: Set<object>;
  /** The first ticket's limit is at most the size of `running`. */
  readonly queue: Set<Ticket>;
}

/** Limits and spreads the work that a client runs without a permit. */
export class FailOpen {
  /** By the name of the semaphore. An entry exists while something runs. */
  readonly #places = new Map<string, Places>();
  /** The tickets that have no decision yet, oldest first. */
  readonly #undecided = new Set<Ticket>();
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

  /** Asks for a place. The caller must pass the ticket to `leave` when it gives up or its work ends. */
  join(request: Request): Ticket {
    const ticket: Ticket = { request, decision: deferred() };
    this.#undecided.add(ticket);

    const { running, queue } = this.#placesOf(request.name);
    const nextInLine = queue.size === 0 && running.size < request.limit;
    if (nextInLine || request.limit === Infinity) {
      this.#admit(ticket);
      return ticket;
    }

    queue.add(ticket);
    const waitMs = request.deadline - performance.now();
    if (waitMs <= MAX_TIMER_MS) ticket.timer = startTimer(waitMs, () => this.#expire(ticket));
    return ticket;
  }

  /** Frees a ticket's place, or takes it out of the queue. It is idempotent. */
  leave(ticket: Ticket): void {
    this.#remove(ticket);
    this.#advance(ticket.request.name);
  }

  /** Counts work that already runs toward the limit, even beyond it. Returns a function that frees the place. */
  occupy(name: string): () => void {
    const place = {};
    const { running } = this.#placesOf(name);
    running.add(place);
    return () => {
      running.delete(place);
      this.#advance(name);
    };
  }

  #placesOf(name: string): Places {
    const places = this.#places.get(name) ?? { running: new Set(), queue: new Set() };
    this.#places.set(name, places);
    return places;
  }

  #remove(ticket: Ticket): void {
    clearTimeout(ticket.timer);
    this.#undecided.delete(ticket);

    const { running, queue } = this.#placesOf(ticket.request.name);
    running.delete(ticket);
    queue.delete(ticket);
  }

  /** Admits queued tickets, in order, while their limits allow it. */
  #advance(name: string): void {
    const { running, queue } = this.#placesOf(name);
    for (const ticket of queue) {
      if (running.size >= ticket.request.limit) break;
      queue.delete(ticket);
      this.#admit(ticket);
    }
    if (running.size === 0) this.#places.delete(name);
  }

  #admit(ticket: Ticket): void {
    const { name, maxDelayMs } = ticket.request;
    this.#placesOf(name).running.add(ticket);

    clearTimeout(ticket.timer);
    if (maxDelayMs === 0) this.#start(ticket);
    else ticket.timer = startTimer(Math.random() * maxDelayMs, () => this.#start(ticket));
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
    // All are removed before any queue advances, or the place of one would start the next.
    const tickets = [...this.#undecided];
    for (const ticket of tickets) this.#remove(ticket);

    for (const ticket of tickets) {
      this.#advance(ticket.request.name);
      ticket.decision.resolve("retry");
    }
  }
}
