/** The base class of this library's errors. A closed client, another protocol and a TLS failure throw it directly. */
export class SemserverError extends Error {
  override name = "SemserverError";
}

/** The wait ran out, or an operator canceled it. */
export class NoPermitError extends SemserverError {
  override name = "NoPermitError";
  /** How long a pause or the rate allows no further grant, or undefined if the server does not know. */
  readonly retryAfterMs: number | undefined;

  constructor(message?: string, options?: ErrorOptions & { retryAfterMs?: number | undefined }) {
    super(message, options);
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

/** The server is at --max-clients. Applications see an `UnavailableError`. */
export class MaxClientsError extends UnavailableError {}

/** Reports whether an error means that no server could be reached. A server that is full or rejects us is alive. */
export function isUnreachable(error: unknown): error is UnavailableError {
  return error instanceof UnavailableError && !(error instanceof MaxClientsError);
}

/** Emits a warning, which Node.js prints and passes to `process.on("warning")`. */
export function warn(message: string): void {
  process.emitWarning(message, "SemserverWarning");
}
