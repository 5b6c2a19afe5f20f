import type { WaitReason } from "./admin.js";

/**
 * Makes `instanceof` work in a program that loads this package twice, with `import` and with `require`. Each form has
 * its own classes, but they share the symbols of the global registry.
 */
function brand(errorClass: { prototype: Error }, name: string): void {
  const mark = Symbol.for(`@semserver/client.${name}`);

  function hasInstance(this: unknown, value: unknown): boolean {
    // An application's subclass inherits this method, and needs the usual check.
    if (this !== errorClass) return Function.prototype[Symbol.hasInstance].call(this, value);
    return typeof value === "object" && value !== null && mark in value;
  }

  Object.defineProperty(errorClass.prototype, mark, { value: true });
  Object.defineProperty(errorClass, Symbol.hasInstance, { value: hasInstance });
}

/** The base class of this library's errors. A closed client, another protocol and a TLS failure throw it directly. */
export class SemserverError extends Error {
  override name = "SemserverError";
}

/** The wait ran out, or an operator canceled it. */
export class NoPermitError extends SemserverError {
  override name = "NoPermitError";
  /** The limit that was in the way. It is "none" if the server has named none, as for a full queue. */
  readonly waitReason: WaitReason;
  /** How long a pause, a rate or a budget allows no grant, or undefined if the server does not know. */
  readonly retryAfterMs: number | undefined;

  constructor(
    message?: string,
    options?: ErrorOptions & { waitReason?: WaitReason; retryAfterMs?: number | undefined },
  ) {
    super(message, options);
    this.waitReason = options?.waitReason ?? "none";
    this.retryAfterMs = options?.retryAfterMs;
  }
}

/** The queue has reached `maxWaiters` or a limit of the server. */
export class QueueFullError extends NoPermitError {
  override name = "QueueFullError";
}

/** No server was available for `retryTimeoutMs`. */
export class UnavailableError extends SemserverError {
  override name = "UnavailableError";
}

/** The permit expired or was revoked, so another process may hold it. */
export class PermitLostError extends SemserverError {
  override name = "PermitLostError";
}

/** The server rejected the request. */
export class ServerError extends SemserverError {
  override name = "ServerError";
  /** The first word of the message, such as `NOSEM` or `WRONGPASS`. */
  readonly code: string = this.message.replace(/ .*/s, "");
}

/** The server has no memory for a new holder, waiter or semaphore. This never fails open. */
export class OutOfMemoryError extends ServerError {
  override name = "OutOfMemoryError";
}

brand(SemserverError, "SemserverError");
brand(NoPermitError, "NoPermitError");
brand(QueueFullError, "QueueFullError");
brand(UnavailableError, "UnavailableError");
brand(PermitLostError, "PermitLostError");
brand(ServerError, "ServerError");
brand(OutOfMemoryError, "OutOfMemoryError");

/** Returns the error for a request that the server rejected. The message starts with the error code. */
export function rejection(message: string): ServerError {
  return message.startsWith("OOM ") ? new OutOfMemoryError(message) : new ServerError(message);
}

/** Reports whether the server has rejected a request with this error code. */
export function hasCode(error: unknown, code: string): boolean {
  return error instanceof ServerError && error.code === code;
}

/** The server is at --max-clients, or this process is out of file descriptors. Applications see `UnavailableError`. */
export class OverloadedError extends UnavailableError {}

/** Reports whether an error means that no server could be reached. A rejection or an overload does not. */
export function isUnreachable(error: unknown): error is UnavailableError {
  return error instanceof UnavailableError && !(error instanceof OverloadedError);
}

/** Returns the error for a command whose retries have ended. It may fail open only if the last failure may. */
export function unanswered(verb: unknown, cause: Error): Error {
  return isUnreachable(cause) ? new UnavailableError(`no server answered ${verb}: ${cause.message}`) : cause;
}

/** Reports whether a system call has failed for lack of a file descriptor. */
export function isOutOfFileDescriptors(code: string | undefined): boolean {
  return code === "EMFILE" || code === "ENFILE";
}

/** Emits a warning, which Node.js prints and passes to `process.on("warning")`. */
export function warn(message: string): void {
  process.emitWarning(message, "SemserverWarning");
}
