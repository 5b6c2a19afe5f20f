// Starts real servers. Each one is killed when its test ends.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer as createHTTPServer, request } from "node:http";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

const BIN = fileURLToPath(new URL("../../../bin", import.meta.url));
const BINARY = join(BIN, "semserver");

// Outgoing connections use 127.0.0.1, so they cannot take a port on this address while its server is down.
const HOST = process.platform === "linux" ? "127.0.9.1" : "127.0.0.1";

const FLAGS = ["--log-level", "error"];

export const PASSWORD = "sésame:芝麻";
const USERS = `user admin on >${PASSWORD} ~* +@all
user viewer on >${PASSWORD} ~* +@connection +@read
user nogroups on >${PASSWORD} ~* +@connection +@read -sem.groups
user nowaiters on >${PASSWORD} ~* +@all -sem.waiters
user outsider on >${PASSWORD} ~team-* +@all -sem.node
user team on >${PASSWORD} %R~* ~team-* +@all -@dangerous
user tenant on >${PASSWORD} ~* +@all %G~acme
`;

const root = mkdtempSync(join(tmpdir(), "semserver-console-"));
process.on("exit", () => rmSync(root, { recursive: true }));
const usedPorts = new Set();

/** Retries check until it no longer throws. */
export async function eventually(check) {
  const deadline = Date.now() + 30_000;
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
    await sleep(50);
  }
}

async function freePort() {
  const listener = createServer().listen(0, HOST);
  await once(listener, "listening");
  const { port } = listener.address();
  await once(listener.close(), "close");
  if (usedPorts.has(port)) return freePort();
  usedPorts.add(port);
  return port;
}

const freeAddress = async () => `${HOST}:${await freePort()}`;

/** Starts a process, and returns a function that kills it. A panic in its log fails the test file. */
function launch(t, cwd, command, args) {
  const child = spawn(command, args, { cwd, stdio: ["ignore", "ignore", "pipe"] });
  createInterface({ input: child.stderr }).on("line", (line) => {
    console.error(line);
    if (/panic:|panic serving|fatal error:/.test(line)) process.exitCode = 1;
  });
  const exited = once(child, "exit");
  function kill() {
    child.kill("SIGKILL");
    return exited;
  }
  t.after(kill);
  return kill;
}

/** Starts a server. With auth, it has the users above. */
export async function startServer(t, { auth = false, historyInterval = "1s", flags = [] } = {}) {
  const dir = mkdtempSync(join(root, "node-"));
  const http = await freeAddress();
  const address = await freeAddress();
  const args = ["--listen", address, "--http", http, ...FLAGS, ...flags];
  args.push("--history-interval", historyInterval);
  const headers = { "Content-Type": "application/json" };
  if (auth) {
    writeFileSync(join(dir, "users.acl"), USERS, { mode: 0o600 });
    args.push("--acl-file", "users.acl");
    headers.Authorization = `Basic ${Buffer.from(`admin:${PASSWORD}`).toString("base64")}`;
  }
  const path = (key) => `/v1/semaphores/${encodeURIComponent(key)}`;
  const server = {
    url: `http://${http}`,
    address,
    async start() {
      server.kill = launch(t, dir, BINARY, args);
      await eventually(async () => assert.ok((await fetch(`${server.url}/readyz`)).ok));
    },
    async call(method, path, body) {
      const response = await fetch(server.url + path, { method, headers, body: JSON.stringify(body) });
      const text = await response.text();
      assert.ok(response.ok, text);
      return text && JSON.parse(text);
    },
    info: (key) => server.call("GET", path(key)),
    get: (key, resource) => server.call("GET", `${path(key)}/${resource}`),
    create: (key, capacity, settings) => server.call("PUT", path(key), { capacity, ...settings }),
    post: (key, action, body) => server.call("POST", `${path(key)}/${action}`, body),
    acquire: (key, holder, options) =>
      server.post(key, "acquire", { holder, label: holder, lease_ms: 600_000, ...options }),
    async enqueue(key, holder, options) {
      const { waiters } = await server.info(key);
      server.acquire(key, holder, { wait_ms: 600_000, ...options }).catch(() => {}); // fails when the server stops
      await eventually(async () => assert.equal((await server.info(key)).waiters, waiters + 1));
    },
  };
  await server.start();
  return server;
}

/** Starts a server on which "first" holds the only permit of "db". */
export async function startWithHolder(t, options) {
  const server = await startServer(t, options);
  await server.acquire("db", "first", { capacity: 1 });
  return server;
}

/** Starts the nodes node-0, node-1 and node-2. */
export async function startCluster(t, options) {
  const peers = [await freeAddress(), await freeAddress(), await freeAddress()];
  const secret = join(mkdtempSync(join(root, "cluster-")), "secret");
  writeFileSync(secret, "s".repeat(32), { mode: 0o600 });
  const common = ["--bootstrap-expect", "3", "--join", peers.join(","), "--cluster-secret-file", secret];
  const flags = (peer, i) => ["--node-id", `node-${i}`, "--peer-listen", peer, ...common];
  return Promise.all(peers.map((peer, i) => startServer(t, { ...options, flags: flags(peer, i) })));
}

/** Sends an inline command to Redis, and returns the raw reply. */
async function askRedis(port, command) {
  const socket = connect(port, HOST).end(`${command}\r\n`);
  return Buffer.concat(await socket.toArray()).toString();
}

/** Starts a server on a master with a replica and a Sentinel. The Sentinel replaces the master only on request. */
export async function startWithSentinel(t) {
  const [master, replica, sentinel] = [await freePort(), await freePort(), await freePort()];
  function startRedis(port, ...args) {
    const dir = mkdtempSync(join(root, "redis-"));
    writeFileSync(join(dir, "redis.conf"), `bind ${HOST}\nbind-source-addr ${HOST}\nprotected-mode no\nport ${port}\n`);
    return launch(t, dir, "redis-server", ["redis.conf", ...args]);
  }
  const expect = (port, command, pattern) =>
    eventually(async () => assert.match(await askRedis(port, command), pattern));

  const killMaster = startRedis(master, "--repl-diskless-sync-delay", "0");
  startRedis(replica, "--replicaof", HOST, master);
  startRedis(sentinel, "--sentinel");
  await expect(master, "INFO replication", /state=online/);

  // After a stall of 2 seconds, a Sentinel would distrust its clock and do nothing for 30.
  await expect(sentinel, "SENTINEL DEBUG tilt-trigger 3600000", /OK/);
  await expect(sentinel, `SENTINEL MONITOR main ${HOST} ${master} 1`, /OK/);
  await expect(sentinel, "SENTINEL SET main down-after-milliseconds 3600000", /OK/);
  await expect(sentinel, "INFO sentinel", /slaves=1/);

  const server = await startServer(t, { flags: ["--redis", `redis-sentinel://${HOST}:${sentinel}/main`] });
  return Object.assign(server, { killMaster, failOver: () => expect(sentinel, "SENTINEL FAILOVER main", /OK/) });
}

const redisCLI = (port, ...command) => promisify(execFile)("redis-cli", ["-e", "-h", HOST, "-p", port, ...command]);

/**
 * Starts Redis and a server. `redis` runs a command in that Redis, and `startRedis` starts it again without its data.
 * `startPeer` starts another server, which can log in to Redis as the user "peer".
 */
export async function startRedisMode(t, { flags = [], ...options } = {}) {
  const port = await freePort();
  let killRedis;
  const startRedis = () =>
    (killRedis = launch(t, root, "redis-server", ["--bind", HOST, "--port", port, "--save", ""]));
  const start = (login = "") =>
    startServer(t, { ...options, flags: ["--redis", `redis://${login}${HOST}:${port}`, ...flags] });
  startRedis();
  return Object.assign(await start(), {
    redis: (...command) => redisCLI(port, ...command),
    killRedis: () => killRedis(),
    startRedis,
    startPeer: ({ asPeer } = {}) => start(asPeer ? "peer:secret@" : ""),
  });
}

/** Starts a Redis Cluster of three masters, and two servers. Their `redis` runs a command in all masters. */
export async function startOnRedisCluster(t) {
  const masters = [];
  for (const [first, last] of [
    [0, 5000],
    [5001, 11_000],
    [11_001, 16_383],
  ]) {
    const [port, bus] = [await freePort(), await freePort()];
    const network = ["--bind", HOST, "--bind-source-addr", HOST, "--protected-mode", "no", "--port", port];
    const cluster = ["--cluster-enabled", "yes", "--cluster-port", bus, "--cluster-announce-ip", HOST];
    launch(t, mkdtempSync(join(root, "redis-")), "redis-server", [...network, ...cluster, "--save", ""]);
    await eventually(() => redisCLI(port, "CLUSTER", "ADDSLOTSRANGE", first, last));
    for (const other of masters) await redisCLI(other, "CLUSTER", "MEET", HOST, port, bus);
    masters.push(port);
  }
  const redis = (...command) => Promise.all(masters.map((port) => redisCLI(port, ...command)));
  await eventually(async () => {
    for (const { stdout } of await redis("CLUSTER", "INFO")) assert.match(stdout, /cluster_state:ok/);
  });

  const start = () => startServer(t, { flags: ["--redis", `redis-cluster://${HOST}:${masters[0]}`] });
  return (await Promise.all([start(), start()])).map((server) => Object.assign(server, { redis }));
}

/**
 * Starts a load balancer that sends the requests for each path to the servers in turn. It answers 502 for one that is
 * down. `answered` has the servers that have answered a request for a history.
 */
export async function startBalancer(t, servers) {
  const turns = new Map();
  const answered = new Set();
  const balancer = createHTTPServer((incoming, outgoing) => {
    const [path] = incoming.url.split("?");
    turns.set(path, (turns.get(path) ?? turns.size) + 1);
    const server = servers[turns.get(path) % servers.length];
    const { method, headers } = incoming;
    const forwarded = request(server.url + incoming.url, { method, headers, agent: false }, (response) => {
      if (path.endsWith("/history")) answered.add(server);
      response.pipe(outgoing.writeHead(response.statusCode, response.headers));
    });
    forwarded.on("error", () => (outgoing.headersSent ? outgoing.destroy() : outgoing.writeHead(502).end()));
    incoming.pipe(forwarded);
  });
  await once(balancer.listen(0, HOST), "listening");
  t.after(() => balancer.close().closeAllConnections());
  return { url: `http://${HOST}:${balancer.address().port}`, answered };
}

/** Runs a program with bin/ on its PATH and a text as its input. The process has its errors in `log`, and ends with the test. */
export function startProgram(t, command, args, input = "") {
  const env = { ...process.env, PATH: `${BIN}:${process.env.PATH}` };
  const child = spawn(command, args, { env, detached: true, stdio: ["pipe", "ignore", "pipe"] });
  child.log = "";
  child.stderr.on("data", (text) => (child.log += text));
  child.stdin.end(input);
  t.after(() => child.exitCode === null && child.signalCode === null && process.kill(-child.pid, "SIGTERM"));
  return child;
}
