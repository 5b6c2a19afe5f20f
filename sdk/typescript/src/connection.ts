import net from "node:net";
import tls from "node:tls";
import type { Address, Endpoint } from "./address.js";
import { Watchdog } from "./async.js";
import { isOutOfFileDescriptors, OverloadedError, SemserverError, ServerError, UnavailableError } from "./errors.js";
import { type Command, Decoder, ErrorReply, encode, type Reply } from "./resp.js";

/** A connection has failed if a reply is due and nothing arrives for this long. It also limits the handshake. */
export const SILENCE_TIMEOUT_MS = 2000;
const TCP_KEEPALIVE_MS = 10_000;

/** The codes that are known to mean that no server can be reached. All other errors never fail open. */
const OUTAGE_CODES = new Set([
  "ECONNABORTED",
  "ECONNREFUSED",
  "ECONNRESET",
  "EHOSTDOWN",
  "EHOSTUNREACH",
  "ENETDOWN",
  "ENETRESET",
  "ENETUNREACH",
  "ENOTCONN",
  "EPIPE",
  "ETIMEDOUT",
  "ENOENT", // a server removes its Unix socket when it stops
  "EAGAIN", // the backlog of a Unix socket is full, because its server accepts nothing
  "EADDRNOTAVAIL", // this and the next come from an IPv6 address on a machine without IPv6
  "EAFNOSUPPORT",
  "EACCES", // some container networks return this or the next for a service that has no servers
  "EPERM",
]);

/**
 * One socket with pipelined commands. It never reconnects or resends, and does not keep the process alive.
 * When it closes, it drops the callbacks of the unanswered commands. Their senders learn of that from `closed`.
 */
export class Connection {
  readonly #label: string;
  readonly #socket: net.Socket;
  readonly #isUnixSocket: boolean;
  readonly #decoder = new Decoder();
  readonly #closed = Promise.withResolvers<SemserverError>();
  readonly #watchdog = new Watchdog(SILENCE_TIMEOUT_MS, () => this.fail(`no reply within ${SILENCE_TIMEOUT_MS} ms`));
  /** One for each unanswered command, in the order of the commands. */
  readonly #callbacks: ((reply: Reply) => void)[] = [];
  /** The commands since the last `flush`. */
  #output = "";

  /**
   * Connects to one endpoint of an address, logs in, and checks that the server is ready. It throws an
   * `UnavailableError` if a later attempt can succeed, and another `SemserverError` for a wrong configuration.
   */
  static async open(address: Address, endpoint: Endpoint): Promise<Connection> {
    let auth: Command | undefined;
    let socket: net.Socket;
    try {
      auth = address.login?.command();
      socket = createSocket(address, endpoint);
    } catch (error) {
      throw new SemserverError(`${(error as Error).message} (${address.label})`);
    }

    const connection = new Connection(address, socket);
    await connection.#handshake(auth);
    return connection;
  }

  private constructor(address: Address, socket: net.Socket) {
    this.#label = address.label;
    this.#socket = socket;
    this.#isUnixSocket = "path" in address.endpoint;
    socket.setNoDelay(true);
    socket.setKeepAlive(true, TCP_KEEPALIVE_MS);
    socket.unref();
    socket.on("data", (chunk: Buffer) => this.#receive(chunk));
    socket.on("error", (error) => this.#close(this.#socketError(error)));
    socket.on("close", () => this.fail("the server closed the connection"));
  }

  /** Resolves to the reason once the connection is closed. */
  get closed(): Promise<SemserverError> {
    return this.#closed.promise;
  }

  /** Whether a command waits for `flush`. */
  get hasOutput(): boolean {
    return this.#output !== "";
  }

  /** Adds a command to the next write. */
  send(command: Command, callback: (reply: Reply) => void): void {
    // The silence counts from when a reply becomes due. The health check sees to it that one does every second.
    if (this.#callbacks.length === 0) this.#watchdog.reset();
    this.#callbacks.push(callback);
    this.#output += encode(command);
  }

  /** Writes the commands with one system call. */
  flush(): void {
    if (!this.hasOutput) return;
    this.#socket.write(this.#output);
    this.#output = "";
  }

  /** Closes the connection with an `UnavailableError`. Only the first reason counts. */
  fail(reason: string): void {
    this.#close(new UnavailableError(this.describe(reason)));
  }

  /** Adds the server's address to a message. */
  describe(message: string): string {
    return `${message} (${this.#label})`;
  }

  #close(reason: SemserverError): void {
    this.#watchdog.stop();
    this.#socket.destroy();
    this.#closed.resolve(reason);
  }

  #handshake(auth: Command | undefined): Promise<void> {
    const ready = Promise.withResolvers<void>();
    void this.closed.then(ready.reject);

    if (auth) {
      this.send(auth, (reply) => {
        if (reply !== "OK") this.#close(this.#handshakeError(reply));
      });
    }
    this.send(["SEM.PING"], (reply) => {
      if (reply === "PONG") ready.resolve();
      else this.#close(this.#handshakeError(reply));
    });

    // The password must not leave before the certificate is verified.
    const connected = this.#socket instanceof tls.TLSSocket ? "secureConnect" : "connect";
    this.#socket.once(connected, () => this.flush());
    return ready.promise;
  }

  #receive(chunk: Buffer): void {
    this.#watchdog.reset();
    this.#decoder.push(chunk);

    while (!this.#socket.destroyed) {
      const reply = this.#nextReply();
      if (reply === undefined) return;

      const callback = this.#callbacks.shift();
      if (!callback) {
        this.#close(this.#protocolError());
      } else if (reply instanceof ErrorReply && reply.code === "SHUTDOWN") {
        this.fail(reply.text);
      } else {
        callback(reply);
      }
    }
  }

  #nextReply(): Reply | undefined {
    try {
      return this.#decoder.next();
    } catch {
      this.#close(this.#protocolError());
      return undefined;
    }
  }

  #handshakeError(reply: Reply): SemserverError {
    // The text of an ERR is left out. A server that does not know AUTH quotes the password in it.
    if (!(reply instanceof ErrorReply) || reply.code === "ERR") return this.#protocolError();

    const message = this.describe(reply.text);
    if (reply.code === "MAXCLIENTS") return new OverloadedError(message);
    return reply.transient ? new UnavailableError(message) : new ServerError(message);
  }

  #protocolError(): SemserverError {
    return new SemserverError(
      `${this.#label} does not use semserver's protocol, or has other settings; ` +
        "check the port, the use of TLS, and whether the server has a password",
    );
  }

  #socketError({ code = "", message }: NodeJS.ErrnoException): SemserverError {
    if (code === "ERR_SSL_WRONG_VERSION_NUMBER") return this.#protocolError();
    if (isOutOfFileDescriptors(code)) return new OverloadedError(this.describe(message));

    const forbidden = this.#isUnixSocket && (code === "EACCES" || code === "EPERM");
    if (forbidden) return new SemserverError(this.describe("permission denied for the Unix socket"));

    if (OUTAGE_CODES.has(code)) return new UnavailableError(this.describe(message));
    const layer = this.#socket instanceof tls.TLSSocket ? "TLS" : "the connection";
    return new SemserverError(this.describe(`${layer} failed: ${message}`));
  }
}

function createSocket(address: Address, endpoint: Endpoint): net.Socket {
  if (!address.tls) return net.connect(endpoint);

  // The certificate must match the configured name, not the IP address that it resolved to.
  const name = address.tls.servername ?? hostName(address.endpoint);
  const servername = name?.replace(/\.$/, ""); // TLS does not allow the final dot of an absolute DNS name
  return tls.connect({ ...address.tls, ...endpoint, servername });
}

/** Returns undefined for an IP address or a Unix socket, which TLS does not allow as a server name. */
function hostName(endpoint: Endpoint): string | undefined {
  if ("path" in endpoint || net.isIP(endpoint.host)) return undefined;
  return endpoint.host;
}
