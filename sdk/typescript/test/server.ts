import { once } from "node:events";
import { type AddressInfo, connect, createServer, type ListenOptions, type Server } from "node:net";
import { resolve } from "node:path";
import { setTimeout } from "node:timers/promises";
import { TestServer } from "@semserver/client/testing";
import { Redis } from "ioredis";

process.env.SEMSERVER_BIN ??= resolve("../../bin/semserver");

/** Polls a condition, and throws if it is still false after 30 seconds. */
export async function until(condition: () => Promise<unknown>): Promise<void> {
  const signal = AbortSignal.timeout(30_000);
  while (!(await condition())) await setTimeout(10, undefined, { signal });
}

/** Starts a real server. Its limits allow leases that are too long for `setTimeout`. */
export async function startServer() {
  const server = await TestServer.start("--max-lease=9000h");
  const admin = new Redis(server.address);
  return {
    address: server.address,
    admin,
    async info(name: string, field: string): Promise<unknown> {
      const fields = (await admin.call("SEM.INFO", name)) as unknown[];
      return fields[fields.indexOf(field) + 1];
    },
    async stop(): Promise<void> {
      admin.disconnect();
      await server.close();
    },
  };
}

/** Forwards to a server. While `broken` is set, a request closes its connection. While `full`, new ones close. */
export async function startProxy(target: string, at?: ListenOptions) {
  const listener: Server = createServer((client) => {
    proxy.connections++;
    if (proxy.full) return void client.destroy();
    const server = connect(Number(target.split(":")[1]), "127.0.0.1");
    const close = () => [client, server].map((socket) => socket.destroy());
    for (const socket of [client, server]) socket.on("error", close).on("close", close);
    client.on("data", (data) => (proxy.broken ? close() : server.write(data)));
    server.on("data", (data) => setTimeout(proxy.replyDelayMs).then(() => client.write(data)));
  });
  const proxy = { ...(await listen(listener, at)), connections: 0, broken: false, full: false, replyDelayMs: 0 };
  return proxy;
}

/** Starts a server that answers everything with `reply`. */
export function startImpostor(reply: string) {
  return listen(createServer((socket) => socket.on("error", () => {}).on("data", () => socket.write(reply))));
}

async function listen(listener: Server, at: ListenOptions = { host: "127.0.0.1", port: 0 }) {
  await once(listener.listen(at), "listening");
  const address = `127.0.0.1:${(listener.address() as AddressInfo).port}`;
  return { address, [Symbol.dispose]: () => void listener.close() };
}
