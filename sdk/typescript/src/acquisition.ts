import { randomUUID } from "node:crypto";
import { hostname } from "node:os";
import type { WaitReason } from "./admin.js";
import { onAbort } from "./async.js";
import type { Context } from "./context.js";
import { isUnreachable, NoPermitError, QueueFullError, rejection, ServerError, warn } from "./errors.js";
import { grantedLease, Lease } from "./lease.js";
import { type AcquireOptions, keywordArguments } from "./options.js";
import { Permit } from "./permit.js";
import { type Command, ErrorReply, type Fields, toFields } from "./resp.js";
import type { Outcome } from "./waits.js";

const HOLDER_PREFIX = `${hostname()}-${process.pid}`;

/** One call to `Client.acquire`. All attempts use the same holder, so a retry never takes a second permit. */
export class Acquisition {
  readonly #context: Context;
  readonly #name: string;
  readonly #options: AcquireOptions;
  readonly #holder = `${HOLDER_PREFIX}-${randomUUID().slice(-12)}`;
  readonly #deadline: number;
  /** Whether the server may have a grant or a queue position for the holder that no `Permit` takes care of. */
  #needsCleanup = false;
  /** The end of `failOpenDelayMs`, if it began without an outage. */
  #failOpenAt: number | undefined;
  /** Set once the caller cancels or the client closes. */
  #stopped: { reason: unknown } | undefined;
  /** Rejects the step that `#unlessStopped` is waiting for. */
  #interrupt: ((reason: unknown) => void) | undefined;

  constructor(context: Context, name: string, options: AcquireOptions) {
    this.#context = context;
    this.#name = name;
    this.#options = options;
    this.#deadline = performance.now() + (options.waitMs ?? Infinity);
  }

  /** Returns a permit or a placeholder. Any cleanup on the server continues in the background. */
  async run(): Promise<Permit> {
    const { lifetime } = this.#context;
    const { signal, inside } = this.#options;
    const stop = (reason: unknown) => {
      this.#stopped ??= { reason };
      this.#interrupt?.(reason);
    };
    const unsubscribeFromClose = lifetime.onClose(stop);
    const unsubscribeFromSignal = signal ? onAbort(signal, stop) : undefined;
    const unsubscribeFromOuter = inside ? onAbort(inside.signal, stop) : undefined;

    try {
      let permit: Permit | undefined;
      while (!permit) {
        try {
          permit = await this.#request();
        } catch (error) {
          const mayFailOpen = this.#options.failOpen && isUnreachable(error);
          if (!mayFailOpen || this.#stopped) throw error;
          permit = await this.#failOpen(error);
        }
      }
      return permit;
    } finally {
      unsubscribeFromClose();
      unsubscribeFromSignal?.();
      unsubscribeFromOuter?.();
      // The cleanup comes last, because it would also undo a later attempt.
      if (this.#needsCleanup) void lifetime.track(this.#cleanUp());
    }
  }

  /** Waits for a step, but rejects as soon as the request is stopped. */
  #unlessStopped<T>(step: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#stopped) reject(this.#stopped.reason);
      this.#interrupt = reject;
      step.then(resolve, reject);
    });
  }

  /** Waits in the server's queue. Returns undefined if the grant has expired on its way. */
  async #request(): Promise<Permit | undefined> {
    const { failover, waits } = this.#context;
    if (failover.outage) await this.#unlessStopped(failover.probe());

    const wait = waits.add(this.#name, this.#command(), this.#deadline);
    let outcome: Outcome;
    try {
      outcome = await this.#unlessStopped(wait.outcome.promise);
    } finally {
      waits.remove(wait);
      if (wait.needsCleanup) this.#needsCleanup = true;
    }

    if (outcome.reply instanceof ErrorReply) throw this.#error(outcome.reply);
    if (!outcome.reply.has("token")) throw this.#noPermit(outcome.reply, outcome.early);
    return await this.#accept(outcome.reply, outcome.sentAt);
  }

  #command(): Command {
    const { capacity, permits = 1, cost, leaseMs, group, priorityMs, maxWaiters, label } = this.#options;
    const options = keywordArguments({
      CAPACITY: capacity,
      COST: cost,
      LEASE: leaseMs,
      GROUP: group,
      PRIORITY: priorityMs,
      MAXWAITERS: maxWaiters,
      LABEL: label,
    });
    if (permits > 1) options.push("PERMITS", permits);
    return ["SEM.ACQUIRE", this.#name, "HOLDER", this.#holder, "DETAILS", ...options];
  }

  /** Turns a grant into a permit with a fresh lease. Returns undefined if the grant has expired on its way. */
  async #accept(fields: Fields, requestedAt: number): Promise<Permit | undefined> {
    this.#warnIfOverruled(fields.get("operator_capacity") as number | undefined);

    const token = fields.get("token") as number;
    const slots = fields.get("slots") as [number, number][];
    const { leaseMs, reason } = grantedLease(fields);
    const grant = { name: this.#name, holder: this.#holder, token, sentAt: requestedAt, leaseMs, reason };

    // After a long wait or a lost reply, the lease has started at an unknown time. A renewal restarts it.
    const fresh = !fields.get("replayed") && performance.now() - requestedAt < leaseMs / 10;
    if (!fresh) {
      const { failover } = this.#context;
      const command = ["SEM.RENEW", this.#name, this.#holder, "TOKEN", token, "DETAILS"];
      const options = { withinMs: failover.retryWindowMs(), urgent: true, failFast: true };
      const renewal = await this.#unlessStopped(failover.send(command, options));
      const renewed = grantedLease(toFields(renewal.value));
      if (renewed.leaseMs === 0) {
        if (performance.now() >= this.#deadline) throw this.#noPermit(new Map(), false);
        return undefined;
      }
      grant.sentAt = renewal.sentAt;
      grant.leaseMs = renewed.leaseMs;
      grant.reason = renewed.reason;
    }

    // The stop may have come between the last step and now. A closed client must not start a lease.
    if (this.#stopped) throw this.#stopped.reason;
    this.#needsCleanup = false;
    const lease = new Lease(this.#context, grant, this.#options.failOpen ?? false);
    return new Permit(this.#name, this.#holder, { lease, slots });
  }

  #error(reply: ErrorReply): Error {
    switch (reply.code) {
      case "QUEUEFULL":
        return new QueueFullError(reply.text);
      case "UNBLOCKED":
        return new NoPermitError(reply.text);
      case "NOSEM":
        return new ServerError(`NOSEM no such semaphore "${this.#name}"; pass a capacity`);
      default:
        return rejection(reply.text);
    }
  }

  /** A timeout and a SEM.CANCEL get the same reply. Only `early` tells them apart. */
  #noPermit(refusal: Fields, early: boolean): NoPermitError {
    const retryAfterMs = (refusal.get("retry_after_ms") ?? 0) as number; // 0 if the server does not know
    const waitReason = (refusal.get("wait_reason") ?? "none") as WaitReason;

    let message = early
      ? `the wait for "${this.#name}" was canceled on the server`
      : `no permit of "${this.#name}" was granted within ${this.#options.waitMs} ms`;
    if (waitReason !== "none") message += `; reason: ${waitReason}`;
    if (retryAfterMs > 0) message += `; retry in ${retryAfterMs} ms`;
    return new NoPermitError(message, { waitReason, retryAfterMs: retryAfterMs > 0 ? retryAfterMs : undefined });
  }

  /** Warns once for each pair of numbers, and not for each semaphore, because one resize can change thousands. */
  #warnIfOverruled(actual: number | undefined): void {
    const asked = this.#options.capacity;
    if (asked === undefined || actual === undefined || actual === asked) return;

    const { overruled } = this.#context;
    const pair = `${asked} ${actual}`;
    if (overruled.has(pair)) return;
    overruled.add(pair);
    warn(`an operator has set the capacity of "${this.#name}" to ${actual}, so the capacity ${asked} is ignored`);
  }

  /** Waits until the work may run without a permit. Returns undefined if it should ask a server again. */
  async #failOpen(cause: Error): Promise<Permit | undefined> {
    const { failOpen, failover } = this.#context;
    const { failOpenLimit = Infinity, failOpenDelayMs = 0 } = this.#options;

    // Without an outage, the server passes its health checks, and only another attempt can show that it has recovered.
    // So spend the rest of the wait, and then the delay, on attempts.
    let delayMs = Math.random() * failOpenDelayMs;
    if (!failover.outage) {
      const now = performance.now();
      if (now < this.#deadline) return undefined;
      this.#failOpenAt ??= now + delayMs;
      if (now < this.#failOpenAt) return undefined;
      delayMs = 0;
    }

    const ticket = failOpen.join({
      name: this.#name,
      limit: failOpenLimit,
      delayMs,
      deadline: this.#deadline,
      cause,
    });

    try {
      const decision = await this.#unlessStopped(ticket.decision.promise);
      if (decision === "retry") return undefined;
    } catch (error) {
      failOpen.leave(ticket);
      throw error;
    }
    return new Permit(this.#name, this.#holder, { leaveGate: () => failOpen.leave(ticket) });
  }

  /** Leaves the queue, and then releases a grant that may have come first. No work has run, so it costs nothing. */
  async #cleanUp(): Promise<void> {
    const { failover } = this.#context;
    // During an outage, the retries would only delay the exit of a script that has already failed.
    const withinMs = failover.retryWindowMs(failover.outage ? 0 : Infinity);

    // The token may be unknown. A late copy is harmless without it, because no request uses this holder ID again.
    try {
      await failover.send(["SEM.CANCEL", this.#name, this.#holder], { withinMs });
      await failover.send(["SEM.RELEASE", this.#name, this.#holder, "COST", 0], { withinMs });
    } catch {
      // The wait and the lease expire on the server.
    }
  }
}
