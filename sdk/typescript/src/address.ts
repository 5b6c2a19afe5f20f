// Addresses and logins. No error here quotes its input, because any piece of a malformed list can be a password.
import { readFileSync, statSync } from "node:fs";
import { isIPv6 } from "node:net";
import type { ConnectionOptions } from "node:tls";
import type { ClientOptions } from "./options.js";
import type { Command } from "./resp.js";

const DEFAULT_HOST = "127.0.0.1";
const DEFAULT_PORT = 7360;
const MAX_PORT = 65_535;

const URL_PATTERN = /^(?<scheme>rediss?):\/\/(?:(?<user>[^:/?#]*):(?<password>[^/?#]+)@)?(?<server>[^/]*)(?:\/0?)?$/;
const SERVER_PATTERN = /^(?:\[(?<ipv6>[^\]]+)\]|(?<name>[\w-]+(?:\.[\w-]+)*\.?))(?::(?<port>\d+))?$/;
const SOCKET_PATTERN = /^(?:unix:)?(?<path>\/.+)$/;

/** A TCP port or a Unix socket. */
export type Endpoint = { host: string; port: number } | { path: string };

/** One entry of the list of servers. */
export interface Address {
  /** Names the server in errors. It does not contain the login. */
  label: string;
  endpoint: Endpoint;
  tls: ConnectionOptions | undefined;
  login: Login | undefined;
}

/** A user and a password. A closure holds the password, so that `console.log` cannot show it. */
export class Login {
  readonly #username: string | undefined;
  readonly #password: () => string;

  constructor(username: string | undefined, password: () => string) {
    this.#username = username;
    this.#password = password;
  }

  /** Returns the AUTH command. Throws if the password file cannot be read. */
  command(): Command {
    // A server that has no password yet accepts AUTH only with a user.
    return ["AUTH", this.#username || "default", this.#password()];
  }
}

/** Returns the servers from the options or the environment. Throws a `TypeError` if they are invalid. */
export function parseAddresses(options: ClientOptions, env: NodeJS.ProcessEnv): Address[] {
  const list = options.addresses ?? (env.SEMSERVER_ADDR || DEFAULT_HOST);
  const entries = typeof list === "string" ? list.split(",") : list;
  if (entries.length === 0) throw new TypeError("addresses must not be empty");

  const addresses = entries.map((entry, index) => {
    const address = parseAddress(entry.trim(), entries.length > 1);
    if (address) return address;
    throw new TypeError(
      `invalid address (entry ${index + 1} of the list); write host, host:port, /path/to/socket ` +
        "or redis[s]://user:password@host:port, with a percent-encoded password",
    );
  });

  for (const address of addresses) {
    address.login ??= findLogin(options, env);
    address.tls = options.tls ?? address.tls;
  }
  return addresses;
}

/** Returns undefined if the text is not an address. */
function parseAddress(text: string, inList: boolean): Address | undefined {
  // A socket takes no parameters either. Errors would repeat one such as ?password= as part of its path.
  if (/[\s?]/.test(text)) return undefined;

  const path = SOCKET_PATTERN.exec(text)?.groups?.path;
  if (path) {
    // This is what remains of a URL whose password contains ",/".
    if (inList && path.includes("@")) return undefined;
    if (process.platform === "win32") throw new TypeError("Node.js does not support Unix sockets on Windows");
    return { label: path, endpoint: { path }, tls: undefined, login: undefined };
  }

  const url = URL_PATTERN.exec(text)?.groups;
  if (!url) return parseServer(text);

  const address = parseServer(url.server);
  if (!address) return undefined;

  if (url.scheme === "rediss") address.tls = {};
  if (url.password) {
    const username = percentDecode(url.user);
    const password = percentDecode(url.password);
    if (username === undefined || password === undefined) return undefined;
    address.login = new Login(username, () => password);
  }
  return address;
}

/** Parses `host[:port]`. */
function parseServer(text = ""): Address | undefined {
  const parts = SERVER_PATTERN.exec(text)?.groups ?? {};
  const host = parts.ipv6 ?? parts.name;
  if (host === undefined) return undefined;
  if (parts.ipv6 && !isIPv6(host)) return undefined;
  // A number is a port without a host, although the resolver would take it for an IPv4 address.
  if (/^\d+$/.test(host)) return undefined;

  const port = Number(parts.port ?? DEFAULT_PORT);
  if (port < 1 || port > MAX_PORT) return undefined;

  const label = parts.ipv6 ? `[${host}]:${port}` : `${host}:${port}`;
  return { label, endpoint: { host, port }, tls: undefined, login: undefined };
}

function percentDecode(text = ""): string | undefined {
  try {
    return decodeURIComponent(text);
  } catch {
    return undefined;
  }
}

/** Returns the login for an address that has none: that of the options, or else that of the environment. */
function findLogin(options: ClientOptions, env: NodeJS.ProcessEnv): Login | undefined {
  const fromEnvironment = {
    username: env.SEMSERVER_USER,
    password: env.SEMSERVER_PASSWORD,
    passwordFile: env.SEMSERVER_PASSWORD_FILE,
  };
  return (
    createLogin(options, "password or passwordFile") ??
    createLogin(fromEnvironment, "SEMSERVER_PASSWORD or SEMSERVER_PASSWORD_FILE")
  );
}

/** An empty value counts as unset. `choices` names the two sources of a password in errors. */
function createLogin({ username, password, passwordFile }: ClientOptions, choices: string): Login | undefined {
  if (password && passwordFile) throw new TypeError(`set ${choices}, not both`);
  if (password) return new Login(username, () => password);
  if (passwordFile) {
    const first = readPassword(passwordFile); // reports a mistake now instead of at the first request
    const isPipe = !statSync(passwordFile).isFile(); // it can be read only once
    return new Login(username, () => (isPipe ? first : readPassword(passwordFile)));
  }
  if (username) throw new TypeError(`a username requires a password; set ${choices}`);
  return undefined;
}

function readPassword(file: string): string {
  let content: string;
  try {
    content = readFileSync(file, "utf8");
  } catch (error) {
    throw new TypeError(`cannot read the password file: ${(error as NodeJS.ErrnoException).code}`);
  }

  const [password] = content.split(/\r?\n/, 1);
  if (!password) throw new TypeError("the first line of the password file is empty");
  return password;
}
