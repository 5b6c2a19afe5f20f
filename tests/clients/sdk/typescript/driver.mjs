// Calls the library on command. ../doc.go describes the protocol.
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { Client, OutOfMemoryError, PermitLostError, ServerError } from "@semserver/client";

const clients = new Map();
const tasks = new Map();

const report = (...words) => console.log(words.join(" ").replaceAll("\n", " "));
const number = (text) => text && Number(text);
const flag = (text) => text && text === "1";

/** Runs a task, and reports how it has ended. The task may return an object with the fields of its result. */
async function runTask(id, task) {
  try {
    const fields = Object.entries((await task()) ?? {});
    report("ended", id, "OK", ...fields.map(([key, value]) => `${key}=${value ?? -1}`));
  } catch (error) {
    report("ended", id, resultOf(error), error.message);
  }
}

function resultOf(error) {
  if (error instanceof OutOfMemoryError) return "OutOfMemory";
  if (error instanceof ServerError) return `ServerError:${error.code}`;
  if (error.name === "NoPermitError") return `NoPermit:${error.waitReason}:${error.retryAfterMs ?? 0}`;
  if (error instanceof TypeError || error instanceof RangeError) return "Invalid";
  if (error.name === "AbortError") return "Canceled";
  return error.name.replace(/^(QueueFull|Unavailable|PermitLost)Error$/, "$1");
}

/** Returns a command that starts a task on a client. */
function clientTask(task) {
  return (id, args) => runTask(id, () => task(clients.get(args.client), args));
}

function settingsOf(args) {
  return {
    leaseMs: number(args.lease),
    maxLeaseMs: number(args.maxlease),
    maxHoldMs: number(args.maxhold),
    quarantineMs: number(args.quarantine),
    idleMs: number(args.idle),
    groupLimit: number(args.grouplimit),
    maxWaiters: number(args.maxwaiters),
    ...bucketsOf(args),
    groupRate: bucketOf(args, "grouprate"),
    groupBudget: bucketOf(args, "groupbudget"),
  };
}

function bucketOf(args, key) {
  if (!args[key]) return undefined;
  return { amount: number(args[key]), periodMs: number(args[`${key}period`]), burst: number(args[`${key}burst`]) };
}

function bucketsOf(args) {
  return { rate: bucketOf(args, "rate"), budget: bucketOf(args, "budget") };
}

function bucketFields(key, rate) {
  return { [key]: rate?.amount, [`${key}period`]: rate?.periodMs, [`${key}burst`]: rate?.burst };
}

function usageFields({ capacity, inUse, available }) {
  return { capacity, in_use: inUse, available };
}

function listingFields(rows) {
  const [first] = rows;
  if (!first) return { count: 0, first: "-" };
  return { count: rows.length, first: first.holder, priority: first.priorityMs, cost: first.cost };
}

function reportEntered(id, permit) {
  if (!permit.granted) return report("entered", id);
  const slots = permit.slots.map((range) => range.join("-")).join(",");
  report("entered", id, permit.holder, permit.token, permit.slot, slots || "-");
}

function workUntilLost(id, permit) {
  for (;;) {
    const time = Date.now();
    permit.check();
    report("worked", id, time);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
  }
}

async function resume(client, handle, body) {
  await using permit = await client.resume(handle);
  await body(permit);
}

const commands = {
  client(id, args) {
    runTask(id, () => {
      const client = new Client({
        addresses: args.addrs,
        retryTimeoutMs: number(args.retry),
        username: args.user,
        password: args.password,
        passwordFile: args.passwordfile,
        tls: args.ca && {
          get ca() {
            return readFileSync(args.ca);
          },
        },
      });
      clients.set(id, client);
    });
  },

  start(id, args) {
    const task = { controller: new AbortController() };
    const { signal } = task.controller;
    const options = {
      capacity: number(args.capacity),
      waitMs: number(args.wait),
      leaseMs: number(args.lease),
      permits: number(args.permits),
      cost: number(args.cost),
      group: args.group,
      priorityMs: number(args.priority),
      maxWaiters: number(args.maxwaiters),
      label: args.label,
      inside: tasks.get(args.inside)?.permit,
      failOpen: flag(args.failopen),
      failOpenLimit: number(args.failopenlimit),
      failOpenDelayMs: number(args.failopendelay),
      signal,
    };
    const body = (permit) => {
      signal.throwIfAborted();
      task.permit = permit;
      permit.onLost(() => report("lost", id));
      permit.signal.addEventListener("abort", () => report("interrupted", id));
      reportEntered(id, permit);
      if (args.work) workUntilLost(id, permit);
      return new Promise((resolve, reject) => {
        task.finish = resolve;
        signal.addEventListener("abort", () => reject(signal.reason));
      });
    };
    tasks.set(id, task);
    const client = clients.get(args.client);
    runTask(id, () => (args.handle ? resume(client, args.handle, body) : client.withPermit(args.name, options, body)));
  },

  detach(id) {
    try {
      report("detached", id, tasks.get(id).permit.detach());
    } catch (error) {
      if (!(error instanceof PermitLostError)) throw error;
      report("detached", id, "-");
    }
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

  settle: (id, args) => tasks.get(id).permit.settle(number(args.cost)),
  finish: (id) => tasks.get(id).finish(),
  cancel: (id) => tasks.get(id)?.controller.abort(),
  pause: clientTask((client, args) => client.pause(args.name, number(args.for), { group: args.group })),
  close: clientTask((client) => client.close()),
  holders: clientTask(async (client, args) => listingFields(await client.holders(args.name))),
  waiters: clientTask(async (client, args) => listingFields(await client.waiters(args.name))),

  create: clientTask((client, args) => {
    return client.create(args.name, number(args.capacity), { ...settingsOf(args), ifAbsent: flag(args.ifabsent) });
  }),

  resize: clientTask(async (client, args) => {
    return usageFields(await client.resize(args.name, number(args.capacity), settingsOf(args)));
  }),

  setgroup: clientTask((client, args) => {
    const options = { limit: number(args.limit), weight: number(args.weight), reset: flag(args.reset) };
    return client.setGroup(args.name, args.group, { ...options, ...bucketsOf(args) });
  }),

  info: clientTask(async (client, args) => {
    const info = await client.info(args.name);
    return {
      ...usageFields(info),
      holders: info.holders,
      waiters: info.waiters,
      revision: info.revision,
      paused: info.pausedMs,
      lease: info.leaseMs,
      maxlease: info.maxLeaseMs,
      maxhold: info.maxHoldMs,
      quarantine: info.quarantineMs,
      idle: info.idleMs,
      grouplimit: info.groupLimit,
      maxwaiters: info.maxWaiters,
      ...bucketFields("rate", info.rate),
      ...bucketFields("budget", info.budget),
      ...bucketFields("grouprate", info.groupRate),
      ...bucketFields("groupbudget", info.groupBudget),
      wait_reason: info.waitReason,
      budget_available: info.budgetAvailable,
    };
  }),
};

for await (const line of createInterface({ input: process.stdin })) {
  const [verb, id, ...pairs] = line.trim().split(/ +/);
  commands[verb](id, Object.fromEntries(pairs.map((pair) => pair.split(/=(.*)/))));
}
