// Calls the library on command. ../doc.go describes the protocol.
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { Client, PermitLostError, ServerError } from "semserver";

const clients = new Map();
const tasks = new Map();

const report = (...words) => console.log(words.join(" ").replaceAll("\n", " "));
const number = (text) => text && Number(text);

async function reportEnd(id, promise) {
  try {
    await promise;
    report("ended", id, "OK");
  } catch (error) {
    report("ended", id, resultOf(error), error.message);
  }
  tasks.delete(id);
}

function resultOf(error) {
  if (error instanceof ServerError) return `ServerError:${error.code}`;
  if (error.name === "AbortError") return "Canceled";
  return error.name.replace(/^(NoPermit|QueueFull|Unavailable|PermitLost)Error$/, "$1");
}

function workUntilLost(id, permit) {
  for (;;) {
    const time = Date.now();
    permit.check();
    report("worked", id, time);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
  }
}

const commands = {
  client(id, args) {
    const client = new Client({
      addresses: args.addrs?.split(","),
      retryTimeoutMs: number(args.retry),
      maxConnections: number(args.connections),
      tls: args.ca && { ca: readFileSync(args.ca) },
    });
    clients.set(id, client);
  },

  start(id, args) {
    const task = { controller: new AbortController() };
    const { signal } = task.controller;
    const options = {
      capacity: number(args.capacity),
      waitMs: number(args.wait),
      leaseMs: number(args.lease),
      permits: number(args.permits),
      group: args.group,
      priorityMs: number(args.priority),
      maxWaiters: number(args.maxwaiters),
      label: args.label,
      failOpen: args.failopen === "1",
      signal,
    };
    const body = (permit) => {
      signal.throwIfAborted();
      task.permit = permit;
      permit.signal.addEventListener("abort", () => report("lost", id));
      report("entered", id, ...(permit.granted ? [permit.holder, permit.token, permit.slot] : []));
      if (args.work) workUntilLost(id, permit);
      return new Promise((resolve, reject) => {
        task.finish = resolve;
        signal.addEventListener("abort", () => reject(signal.reason));
      });
    };
    tasks.set(id, task);
    reportEnd(id, clients.get(args.client).withPermit(args.name, options, body));
  },

  inspect(id) {
    const { permit } = tasks.get(id);
    let token = "-";
    try {
      token = permit.token;
    } catch (error) {
      if (!(error instanceof PermitLostError)) throw error;
    }
    report("state", id, permit.lost, Math.floor(permit.remainingMs), token);
  },

  finish: (id) => tasks.get(id)?.finish(),
  cancel: (id) => tasks.get(id)?.controller.abort(),
  pause: (id, args) => reportEnd(id, clients.get(args.client).pause(args.name, number(args.for))),
  close: (id, args) => reportEnd(id, clients.get(args.client).close()),
};

for await (const line of createInterface({ input: process.stdin })) {
  const [verb, id, ...pairs] = line.trim().split(/ +/);
  commands[verb](id, Object.fromEntries(pairs.map((pair) => pair.split(/=(.*)/))));
}
