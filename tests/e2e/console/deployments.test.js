// Uses several servers: on one Redis, on a Redis Cluster, and behind a load balancer.
import assert from "node:assert/strict";
import { browserTest, button, column, field, holders, queue, says, section, shows, signIn, submit } from "./browser.js";
import {
  eventually,
  startBalancer,
  startCluster,
  startOnRedisCluster,
  startProgram,
  startRedisMode,
} from "./servers.js";

const events = (page) => section(page, "Recent events");
const lossNotice = (page) => page.locator("main").getByText("Redis lost data");

async function startOnOneRedis(t, options) {
  const server = await startRedisMode(t, options);
  return [server, await server.startPeer()];
}

for (const [deployment, start] of [
  ["one Redis", startOnOneRedis],
  ["a Redis Cluster", startOnRedisCluster],
]) {
  browserTest(`each server on ${deployment} shows the events of the other`, async (t, open) => {
    const servers = await start(t);
    const [active] = servers;
    await active.acquire("db", "first", { capacity: 4 });
    await active.acquire("db", "old-script", { capacity: 2 });
    await active.post("db", "renew", { holder: "old-script", lease_ms: 1 });
    await eventually(async () => assert.equal((await active.info("db")).expirations, 1));

    for (const server of servers) {
      const page = await open(server, "/semaphores/db");
      await says(
        column(events(page), "Details"),
        /^Capacity 2 → 4\n“old-script” held 1 permit.*\nSet by “old-script” · Capacity 4 → 2$/,
      );
    }
  });

  browserTest(`after a flush of ${deployment}, the list waits and then says what came back`, async (t, open) => {
    const servers = await start(t);
    const names = ["api", "backups", "db"]; // on a Redis Cluster, they are on several masters and pages
    for (const name of names) await servers[0].acquire(name, "first", { capacity: 2 });
    await servers[1].acquire("db", "second");
    const pages = await Promise.all(servers.map((server) => open(server)));
    for (const page of pages) await shows(column(page, "Name"), names);
    await shows(lossNotice(pages[0]), []);

    // The restore takes milliseconds, so a page that polls would seldom meet it.
    await servers[0].redis("FLUSHALL");
    async function listAll(server) {
      const listed = [];
      for (let cursor = "0"; cursor;) {
        const page = await eventually(() => server.call("GET", `/v1/semaphores?cursor=${cursor}`));
        listed.push(...page.semaphores.map(({ name }) => name));
        cursor = page.next_cursor;
      }
      return listed.sort();
    }
    for (const listed of await Promise.all(servers.map(listAll))) assert.deepEqual(listed, names);

    for (const page of pages) {
      await says(lossNotice(page), /noticed it on .* \d\d:\d\d:\d\d\..* 3 semaphores and 4 holders\.$/);
      await shows(column(page, "Name"), names);
    }
    await pages[1].getByRole("link", { name: "db" }).click();
    await says(column(pages[1], "Event"), /^Data restored/);
    await button(pages[1], "Release first").click();
    await submit(pages[1], "Release");
    await shows(holders(pages[1]), ["second"]);
  });
}

browserTest("a user of some semaphores learns of a loss, but not how many others there are", async (t, open) => {
  const server = await startRedisMode(t, { auth: true });
  await server.acquire("db", "first", { capacity: 1 });
  await server.redis("FLUSHALL");
  const page = await open(server);
  await signIn(page, "outsider");
  await says(lossNotice(page), /restored it from their copies\.$/);
});

async function admitsIgnorance(page) {
  await says(events(page), /It is unknown whether something has changed.*may have missed events of other servers/);
}

browserTest("a server that has lost a message does not claim that nothing has changed", async (t, open) => {
  const active = await startRedisMode(t, { historyInterval: "1h" });
  await active.redis("ACL", "SETUSER", "peer", "on", ">secret", "~*", "&*", "+@all");
  const deaf = await active.startPeer({ asPeer: true });
  await active.acquire("db", "first", { capacity: 4 });
  const page = await open(deaf, "/semaphores/db");

  await active.redis("ACL", "SETUSER", "peer", "-subscribe");
  await active.redis("CLIENT", "KILL", "USER", "peer", "TYPE", "pubsub");
  await active.post("db", "resize", { capacity: 2 });
  await admitsIgnorance(page);
});

browserTest("a sample reveals the changes of a server that is never heard", async (t, open) => {
  const server = await startRedisMode(t);
  await server.redis("ACL", "SETUSER", "peer", "on", ">secret", "~*", "&*", "+@all", "-publish");
  const mute = await server.startPeer({ asPeer: true });
  await server.acquire("db", "first", { capacity: 4 });
  await eventually(async () => assert.ok((await server.get("db", "history")).samples.length > 0));
  await mute.post("db", "resize", { capacity: 2 });
  await admitsIgnorance(await open(server, "/semaphores/db"));
});

browserTest("a job's wait includes an outage of Redis", async (t, open) => {
  const server = await startRedisMode(t);
  await server.acquire("db", "first", { capacity: 1 });
  const job = startProgram(t, "semctl", [
    "run",
    "--addr",
    server.address,
    "--sem",
    "db",
    "--label",
    "job",
    "--",
    "true",
  ]);
  const page = await open(server, "/semaphores/db");
  await shows(queue(page), ["job"]);
  const queuedBy = Date.now();

  // The library gives up its connection during the outage, and asks again afterwards.
  await server.killRedis();
  await eventually(() => assert.match(job.log, /retrying/));
  await says(page.locator("main > [role=alert]"), /Out of date/);
  await eventually(() => assert.ok(Date.now() - queuedBy > 8000));
  server.startRedis();
  await eventually(async () => assert.equal((await server.info("db")).waiters, 1));
  await page.reload();
  await shows(queue(page), ["job"]);

  const atLeast = Math.floor((Date.now() - queuedBy) / 1000) - 1;
  for (const clock of [column(page, "Waiting for"), page.locator(".stats [role=timer]")]) {
    const [, minutes = 0, seconds] = (await clock.textContent()).match(/^(?:(\d+)m )?(\d+)s$/);
    assert.ok(60 * minutes + Number(seconds) >= atLeast - 2, `got ${minutes}m ${seconds}s, want at least ${atLeast}s`);
  }
});

for (const [mode, start] of Object.entries({ cluster: startCluster, Redis: startOnOneRedis })) {
  browserTest(`the console works behind a load balancer in ${mode} mode`, async (t, open) => {
    const servers = await start(t, { auth: true });
    await servers[0].create("db", 1);
    await servers[0].acquire("db", "first");
    await servers[1].enqueue("db", "second");
    await servers[1].post("db", "pause", { duration_ms: 60_000 });
    await servers[0].post("db", "pause", { duration_ms: 0 });

    const balancer = await startBalancer(t, servers);
    const page = await open(balancer, "/semaphores/db");
    await signIn(page, "admin");
    await button(page, "Edit settings").click();
    await field(page, "Capacity").fill("2");
    await submit(page, "Save");
    await shows(holders(page), ["first", "second"]);

    // Whichever server answers, the page tells the same story.
    const story = ["Settings changed", "Resumed", "Paused", "Created"];
    await shows(column(page, "Event"), story);
    balancer.answered.clear();
    await eventually(async () => assert.equal(balancer.answered.size, servers.length));
    for (const server of servers) {
      const types = (await server.get("db", "history")).events.map(({ type, paused_ms = "" }) => type + paused_ms);
      assert.match(types.join(), /^created,paused[1-9]\d+,paused0,resized$/);
    }
    await shows(column(page, "Event"), story);

    // The balancer goes on sending requests to a dead server.
    await servers[1].kill();
    await says(page.locator("main > [role=alert]"), /Out of date.*HTTP 502/);
    await eventually(() => servers[0].post("db", "release", { holder: "first" }));
    await shows(holders(page), ["second"]);
  });
}
