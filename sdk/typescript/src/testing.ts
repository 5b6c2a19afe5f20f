// The entry point "@semserver/client/testing".
/// <reference types="node" preserve="true" />

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { parseAddresses } from "./address.js";
import { Client } from "./client.js";
import { performance } from "./clock.js";
import { SemserverError } from "./errors.js";
import { Failover } from "./failover.js";
import { closeSync, openSync } from "./fs.js";
import { Lifetime } from "./lifetime.js";
import type { Command, Reply } from "./resp.js";

const TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 20;
const READY = /msg=ready listen=(\S+)/;
const CLIENT_VARIABLES = ["SEMSERVER_ADDR", "SEMSERVER_USER", "SEMSERVER_PASSWORD", "SEMSERVER_PASSWORD_FILE"];

/**
 * A real, empty server for your tests, on a free loopback port. It runs until `close`, the end of an `await using`
 * block, or the process's exit.
 *
 * Meanwhile, `SEMSERVER_ADDR` names it for new clients and child processes, and the variables of a login are unset.
 */
export class TestServer {
  /** The server's host:port. */
  readonly address: string;
  /** A client of this server, to prepare and inspect semaphores. */
  readonly client: Client;

  readonly #program: Program;
  readonly #restoreEnvironment: () => void;
  /** Sends the commands for which `Client` has no method. */
  readonly #operator: Failover;
  /** Keeps the process alive while such a command is on its way. */
  readonly #lifetime = new Lifetime();

  /** Each ends one call of `refuse`. */
  readonly #stopRefusals: (() => Promise<void>)[] = [];
  #closing: Promise<void> | undefined;

  private constructor(program: Program, address: string) {
    this.#program = program;
    this.address = address;
    this.#restoreEnvironment = pointEnvironmentAt(address);

    const options = { addresses: [address] };
    this.client = new Client(options);
    this.#operator = new Failover(parseAddresses(options, {}), TIMEOUT_MS);
  }

  /**
   * Starts the program `semserver`, from the PATH or from `SEMSERVER_BIN`, and waits until it is ready.
   * @param flags Further flags of the server, such as "--default-lease=1s".
   * @throws `SemserverError` if the program is missing, or fails to start.
   */
  static async start(...flags: string[]): Promise<TestServer> {
    const program = new Program(flags);
    try {
      return new TestServer(program, await program.awaitAddress());
    } catch (error) {
      await program.stop();
      throw error;
    }
  }

  /**
   * Makes every acquire of a semaphore throw `NoPermitError` until `reset`, however long it is willing to wait.
   * This sets the capacity to 0 and cancels each waiter, as an operator could.
   */
  async refuse(name: string): Promise<void> {
    await this.client.create(name, 0, { ifAbsent: true });
    await this.client.resize(name, 0);

    const stopped = new AbortController();
    const loop = this.#cancelWaiters(name, stopped.signal);
    this.#stopRefusals.push(() => {
      stopped.abort();
      return loop;
    });
  }

  /**
   * Takes away all permits of a semaphore, or those of one holder. As in production, a holder learns of the loss at
   * its next renewal, or when its block ends.
   * @throws `SemserverError` if there are none.
   */
  async revoke(name: string, holder?: string): Promise<void> {
    const holders = holder === undefined ? (await this.client.holders(name)).map((grant) => grant.holder) : [holder];
    const released = await Promise.all(holders.map((each) => this.#send(["SEM.RELEASE", name, each, "FORCE"])));
    if (!released.includes(1)) throw new SemserverError(`there is no permit of "${name}" to revoke`);
  }

  /** Deletes all semaphores and ends `refuse`, so that the next test finds an empty server. */
  async reset(): Promise<void> {
    await this.#stopRefusing();

    let cursor = "0";
    do {
      const [next, names] = await this.#send<[cursor: string, names: string[]]>(["SEM.SCAN", cursor]);
      await Promise.all(names.map((name) => this.#send(["SEM.DELETE", name, "FORCE"])));
      cursor = next;
    } while (cursor !== "0");
  }

  /** Stops the server, and restores the environment. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  /** Closes the server at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    await this.#stopRefusing();
    await this.client.close();
    this.#operator.close();
    this.#restoreEnvironment();
    await this.#program.stop();
  }

  async #cancelWaiters(name: string, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      for (const { holder } of await this.client.waiters(name)) await this.#send(["SEM.CANCEL", name, holder]);

      // The timer must not keep the process alive. It rejects only when the signal aborts.
      await setTimeout(POLL_INTERVAL_MS, undefined, { ref: false, signal }).catch(() => {});
    }
  }

  async #stopRefusing(): Promise<void> {
    await Promise.all(this.#stopRefusals.splice(0).map((stop) => stop()));
  }

  async #send<T extends Reply>(command: Command): Promise<T> {
    const { value } = await this.#lifetime.track(this.#operator.send<T>(command, { withinMs: TIMEOUT_MS }));
    return value;
  }
}

/** The server's process, and the temporary directory with its data and its log. */
class Program {
  readonly #path = process.env.SEMSERVER_BIN || "semserver";
  readonly #directory = mkdtempSync(join(tmpdir(), "semserver-"));
  readonly #log = join(this.#directory, "log");
  readonly #child: ChildProcess;

  constructor(flags: string[]) {
    // The server reads its settings from these variables too, and they may be meant for another one.
    const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("SEMSERVER_")));
    const args = ["--listen=127.0.0.1:0", "--http=", `--data-dir=${join(this.#directory, "data")}`, ...flags];

    const output = openSync(this.#log, "w");
    this.#child = spawn(this.#path, args, { env, stdio: ["ignore", output, output] });
    closeSync(output);

    this.#child.unref();
    process.on("exit", this.#destroy);
  }

  /** Returns the address from the log. The system has chosen the port, so parallel tests cannot collide. */
  async awaitAddress(): Promise<string> {
    try {
      await once(this.#child, "spawn");
    } catch {
      throw new SemserverError(
        `cannot find the program "${this.#path}"; put semserver on the PATH, or set SEMSERVER_BIN`,
      );
    }

    const deadline = performance.now() + TIMEOUT_MS;
    for (;;) {
      const text = readFileSync(this.#log, "utf8");
      if (!this.#isRunning() || performance.now() > deadline) {
        throw new SemserverError(`the test server has not started: ${text.trim().split("\n").at(-1)}`);
      }

      const address = READY.exec(text)?.[1];
      if (address) return address;
      await setTimeout(POLL_INTERVAL_MS);
    }
  }

  async stop(): Promise<void> {
    if (this.#isRunning()) {
      this.#child.ref();
      this.#child.kill("SIGKILL");
      await once(this.#child, "exit");
    }
    process.off("exit", this.#destroy);
    this.#destroy();
  }

  #isRunning(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null;
  }

  /** Is synchronous, because nothing else runs during an exit. */
  readonly #destroy = (): void => {
    if (this.#isRunning()) this.#child.kill("SIGKILL");
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 3 });
  };
}

/** Returns a function that undoes the change. */
function pointEnvironmentAt(address: string): () => void {
  const previous = Object.entries(process.env).filter(([name]) => CLIENT_VARIABLES.includes(name));
  for (const name of CLIENT_VARIABLES) delete process.env[name];
  process.env.SEMSERVER_ADDR = address;

  return () => {
    delete process.env.SEMSERVER_ADDR;
    Object.assign(process.env, Object.fromEntries(previous));
  };
}
