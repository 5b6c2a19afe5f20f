/** The base class of this library's errors. A closed client, another protocol and a TLS failure throw it directly. */
export class SemserverError extends Error {
  override name = "SemserverError";
}

/** The wait ran out, or an operator canceled it. */
export class NoPermitError extends SemserverError {
  override name = "NoPermitError";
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
  readonly code = this.message.replace(/ .*/, "");
}
