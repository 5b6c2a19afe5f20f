import { MAX_TIMER_MS, startTimer, Watchdog } from "./async.js";
import { clearTimeout, performance } from "./clock.js";
import type { Context } from "./context.js";
import { isUnreachable, PermitLostError, warn } from "./errors.js";
import type { Handle } from "./handle.js";
import { keywordArguments } from "./options.js";
import { type Command, type Fields, toFields } from "./resp.js";

const REJECTED_RENEWAL_DELAY_MS = 1000;
/** A renewal that stays unanswered for this long, or for a quarter of the remaining lease, has stalled. */
const MAX_STALL_MS = 1000;

/** The server's reason for a lease that ends, or has ended, at the grant's MAXHOLD. */
const MAX_HOLD = "max_hold";
const REACHED_MAX_HOLD = "it reached the maximum hold time (MAXHOLD)";
const NOT_HELD = "it expired or was revoked";

/** Returns the lease that a grant or a renewal got, which is 0 if the grant has ended, and the server's reason. */
export function grantedLease(fields: Fields): Pick<Grant, "leaseMs" | "reason"> {
  return { leaseMs: fields.get("lease_ms") as number, reason: (fields.get("lease_reason") ?? "none") as string };
}

/** What the server has granted. */
export interface Grant {
  name: string;
  holder: string;
  token: number;
  /** The time of the request. The lease counts from it, so it never ends later than on the server. */
  sentAt: number;
  /** -1 means no expiry. */
  leaseMs: number;
  /** Why the lease is shorter than requested, or "none". */
  reason: string;
}

/** How a permit was lost. */
export interface Loss {
  error: PermitLostError;
  /** False if the permit fails open, and ran out because no server could be reached. */
  cancelsWork: boolean;
}

interface LossOptions {
  cause?: Error | undefined;
  cancelsWork?: boolean;
}

/**
 * Renews a grant until it is released or lost. Its timer keeps it alive, so it must not refer to the `Permit`, which
 * could then never be garbage-collected.
 */
export class Lease {
  readonly #context: Context;
  readonly #grant: Grant;
  readonly #failOpen: boolean;
  readonly #unsubscribe: () => void;
  readonly #lossListeners: ((loss: Loss) => void)[] = [];

  /** When the permit ends on the client. Invariant: the server's lease ends later. */
  #deadline = 0;
  /** Whether the server has said that the current lease ends at MAXHOLD, so that no renewal can extend it. */
  #endsAtMaxHold = false;
  /** Fires at the next renewal or, while one is under way, at the deadline. */
  #timer: NodeJS.Timeout | undefined;
  /** Whether the renewal that is under way has waited for a server while this process was running. */
  #stalled = false;
  /** The error of the latest renewal, if it failed. */
  #renewalError: Error | undefined;

  /** Invariant: it never changes once it is set. */
  #loss: Loss | undefined;
  #released = false;
  #resumed = false;
  /** Set once the work goes on without the permit, and counts toward `failOpenLimit`. */
  #leaveFailOpen: (() => void) | undefined;

  constructor(context: Context, grant: Grant, failOpen: boolean) {
    this.#context = context;
    this.#grant = grant;
    this.#failOpen = failOpen;
    this.#unsubscribe = context.lifetime.onClose((error) => this.#lose(error.message));
    this.#restart(grant.sentAt, grant.leaseMs, grant.reason);
  }

  /** Restarts the lease of a detached grant. Throws `PermitLostError` if the server no longer has it. */
  static async resume(context: Context, { name, holder, token }: Handle): Promise<Lease> {
    const { failover, lifetime } = context;
    if (failover.outage) await failover.probe();

    const command = ["SEM.RENEW", name, holder, "TOKEN", token, "DETAILS"];
    const options = { withinMs: failover.retryWindowMs(), urgent: true, failFast: true };
    const { value, sentAt } = await failover.send(command, options);

    const { leaseMs, reason } = grantedLease(toFields(value));
    if (leaseMs === 0) throw lossError(name, reportedCause(reason));
    lifetime.checkOpen(); // a closed client must not start a lease
    const lease = new Lease(context, { name, holder, token, sentAt, leaseMs, reason }, false);
    lease.#resumed = true;
    return lease;
  }

  /** The fencing token. */
  get token(): number {
    return this.#grant.token;
  }

  /** Reports the loss if the deadline has passed. The timer can be late, after a pause of the process. */
  checkDeadline(now = performance.now()): void {
    const held = !this.#loss && !this.#released;
    if (held && now >= this.#deadline) this.#expire();
  }

  /** Reads the clock, and returns the loss if there is one. */
  currentLoss(): Loss | undefined {
    this.checkDeadline();
    return this.#loss;
  }

  /** Reads the clock, and returns how long the permit is safe to use. 0 always implies a loss or a release. */
  remainingMs(): number {
    const now = performance.now();
    this.checkDeadline(now);
    return this.#loss || this.#released ? 0 : this.#deadline - now;
  }

  /** Calls `listener` at the loss, or now if it has happened. */
  onLoss(listener: (loss: Loss) => void): void {
    const loss = this.currentLoss();
    if (loss) listener(loss);
    else this.#lossListeners.push(listener);
  }

  /** Stops renewing the grant, without telling the server. Call it once, in place of `release`. */
  detach(): void {
    this.#released = true;
    this.#stop();
    this.#leaveFailOpen?.();
  }

  /** Releases the grant. Call it once. It never rejects, because the caller could do nothing about an error. */
  async release(realCost: number | undefined): Promise<void> {
    const { failover, keptReleases, lifetime } = this.#context;
    const withinMs = failover.retryWindowMs(this.remainingMs());
    this.detach();

    const command = this.#command("SEM.RELEASE", keywordArguments({ COST: realCost }));
    try {
      const { value, sentAt, retried } = await lifetime.track(failover.send<number>(command, { withinMs }));

      // 0 proves nothing if an earlier attempt may have succeeded, or if the lease ended while no server answered.
      const conclusive = !retried && sentAt < this.#deadline;
      if (conclusive && value === 0) this.#lose(NOT_HELD);
    } catch (error) {
      // A handle can be resumed again, and a late release would then end that work.
      if (!this.#resumed) keptReleases.addUnlessAnswered(error, [command]);
    }
  }

  /** Starts a lease that was requested at `sentAt`. It is never longer than a timer can be. */
  #restart(sentAt: number, grantedMs: number, reason: string): void {
    const leaseMs = grantedMs < 0 ? MAX_TIMER_MS : Math.min(grantedMs, MAX_TIMER_MS);
    this.#endsAtMaxHold = reason === MAX_HOLD;
    // The margin is 1% for clock drift, and 50 ms for the work to react.
    this.#deadline = sentAt + leaseMs * 0.99 - 50;
    this.#renewAt(sentAt + leaseMs / 3);
  }

  /** The timer fires no later than the deadline, so a loss is reported on time. */
  #renewAt(time: number): void {
    clearTimeout(this.#timer);
    this.#timer = startTimer(Math.min(time, this.#deadline) - performance.now(), () => this.#renew());
  }

  /** Reports the loss at the deadline. It checks again, because a timer can fire a millisecond early. */
  #watchDeadline(): void {
    const remainingMs = this.remainingMs();
    if (remainingMs > 0) this.#timer = startTimer(remainingMs, () => this.#watchDeadline());
  }

  async #renew(): Promise<void> {
    const withinMs = this.remainingMs();
    if (withinMs === 0) return;
    this.#watchDeadline();

    const stallMs = Math.min(withinMs / 4, MAX_STALL_MS);
    const watchdog = new Watchdog(stallMs, () => {
      this.#stalled = true;
    });
    try {
      // It names no length, because a late copy could then shorten the lease.
      const command = this.#command("SEM.RENEW", ["DETAILS"]);
      const { value, sentAt } = await this.#context.failover.send(command, { withinMs, urgent: true });
      this.#renewalError = undefined;
      if (this.remainingMs() === 0) return;

      const { leaseMs, reason } = grantedLease(toFields(value));
      if (leaseMs === 0) this.#lose(reportedCause(reason));
      else this.#restart(sentAt, leaseMs, reason);
    } catch (error) {
      this.#renewalError = error as Error;
      if (this.remainingMs() > 0) this.#renewAt(performance.now() + REJECTED_RENEWAL_DELAY_MS);
    } finally {
      watchdog.stop();
      this.#stalled = false;
    }
  }

  #command(verb: string, args: Command): Command {
    const { name, holder, token } = this.#grant;
    return [verb, name, holder, "TOKEN", token, ...args];
  }

  /** Handles the deadline. With `failOpen`, the work goes on if the only reason is that no server could be reached. */
  #expire(): void {
    if (this.#endsAtMaxHold) {
      this.#lose(REACHED_MAX_HOLD);
      return;
    }

    const cause = this.#context.failover.failure ?? this.#renewalError;
    const reason = cause ? `its lease expired; last error: ${cause.message}` : "its lease expired";

    // Without an error, either the server is silent, or this process was paused.
    const unreachable = cause ? isUnreachable(cause) : this.#stalled;
    const keepsRunning = this.#failOpen && unreachable;
    if (keepsRunning) {
      warn(`running without a permit of "${this.#grant.name}": ${reason}`);
      this.#leaveFailOpen = this.#context.failOpen.enter(this.#grant.name);
    }
    this.#lose(reason, { cause, cancelsWork: !keepsRunning });
  }

  #lose(reason: string, { cause, cancelsWork = true }: LossOptions = {}): void {
    if (this.#loss) return;
    this.#stop();

    this.#loss = { error: lossError(this.#grant.name, reason, cause), cancelsWork };
    for (const listener of this.#lossListeners) listener(this.#loss);
  }

  #stop(): void {
    clearTimeout(this.#timer);
    this.#unsubscribe();
  }
}

/** Describes the server's reason for a renewal that got no lease. */
function reportedCause(reason: string): string {
  return reason === MAX_HOLD ? REACHED_MAX_HOLD : `${NOT_HELD} (${reason})`;
}

function lossError(name: string, reason: string, cause?: Error): PermitLostError {
  return new PermitLostError(`lost the permit of "${name}": ${reason}`, cause ? { cause } : undefined);
}
