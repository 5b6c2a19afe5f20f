import dns from "node:dns";
import { isIP } from "node:net";
import type { Address } from "./address.js";
import { sleep, Watchdog } from "./async.js";
import { Connection, SILENCE_TIMEOUT_MS } from "./connection.js";
import { MaxClientsError, type SemserverError, UnavailableError } from "./errors.js";

/**
 * The shortest pause after a failed attempt to connect. A pending attempt keeps the process alive, even on an
 * unreferenced socket, so an idle process exits in this pause.
 */
export const MIN_PAUSE_MS = 10;

/** Opens connections to one address, whose name can stand for several servers. */
export class Dialer {
  readonly #address: Address;
  /** The IP address of the latest attempt. It has failed by the time that `dial` is called again. */
  #lastIP = "";

  constructor(address: Address) {
    this.#address = address;
  }

  /** Resolves the name, and tries its IP addresses in turn. Throws the most significant error if none is ready. */
  async dial(signal: AbortSignal): Promise<Connection> {
    const { endpoint } = this.#address;
    if ("path" in endpoint) return Connection.open(this.#address, endpoint);

    const ips = await this.#resolve(endpoint.host);
    const start = ips.indexOf(this.#lastIP) + 1;
    const rotated = [...ips.slice(start), ...ips.slice(0, start)];

    const errors: SemserverError[] = [];
    for (const ip of rotated) {
      if (errors.length > 0) await sleep(MIN_PAUSE_MS);
      signal.throwIfAborted();

      this.#lastIP = ip;
      try {
        return await Connection.open(this.#address, { host: ip, port: endpoint.port });
      } catch (error) {
        errors.push(error as SemserverError);
      }
    }
    throw summarize(errors);
  }

  async #resolve(host: string): Promise<string[]> {
    if (isIP(host)) return [host];

    return new Promise((resolve, reject) => {
      const fail = (reason: string) => reject(new UnavailableError(`${reason} (${this.#address.label})`));
      const watchdog = new Watchdog(SILENCE_TIMEOUT_MS, () => fail("the name was not resolved in time"));
      dns.lookup(host, { all: true }, (error, results) => {
        watchdog.stop();
        if (error) fail(error.message);
        else resolve([...new Set(results.map(({ address }) => address))]);
      });
    });
  }
}

/** Returns one error for several servers. One that answered decides, because the client must not fail open then. */
export function summarize(errors: SemserverError[]): SemserverError {
  const rejection = errors.find((error) => !(error instanceof UnavailableError));
  if (rejection) return rejection;

  const full = errors.find((error) => error instanceof MaxClientsError);
  if (full) return full;

  return new UnavailableError(errors.map(({ message }) => message).join("; "));
}
