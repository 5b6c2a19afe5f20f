import dns from "node:dns";
import { closeSync, openSync } from "node:fs";
import { isIP } from "node:net";
import { devNull } from "node:os";
import type { Address } from "./address.js";
import { sleep, Watchdog } from "./async.js";
import { Connection, SILENCE_TIMEOUT_MS } from "./connection.js";
import { isOutOfFileDescriptors, OverloadedError, type SemserverError, UnavailableError } from "./errors.js";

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
        if (!error) resolve([...new Set(results.map(({ address }) => address))]);
        else if (canOpenFile()) fail(error.message);
        else reject(new OverloadedError(`too many open files (${this.#address.label})`));
      });
    });
  }
}

/** Reports whether this process has a file descriptor left. The resolver's errors can hide that it has none. */
function canOpenFile(): boolean {
  try {
    closeSync(openSync(devNull, "r"));
    return true;
  } catch (error) {
    return !isOutOfFileDescriptors((error as NodeJS.ErrnoException).code);
  }
}

/** Returns one error for several servers. One that answered decides, because the client must not fail open then. */
export function summarize(errors: SemserverError[]): SemserverError {
  const rejection = errors.find((error) => !(error instanceof UnavailableError));
  if (rejection) return rejection;

  const overload = errors.find((error) => error instanceof OverloadedError);
  if (overload) return overload;

  return new UnavailableError(errors.map(({ message }) => message).join("; "));
}
