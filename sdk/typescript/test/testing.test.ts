// The guide "Test your code" has further tests, which `make test-docs` runs.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, PermitLostError, UnavailableError } from "@semserver/client";
import { TestServer } from "@semserver/client/testing";
import "./server.js"; // sets SEMSERVER_BIN

test("new clients use the server until it is closed", async () => {
  const production = { SEMSERVER_ADDR: "production", SEMSERVER_USER: "app", SEMSERVER_PASSWORD_FILE: "/missing" };
  Object.assign(process.env, production);

  const server = await TestServer.start();
  await using sem = new Client({ retryTimeoutMs: 0 });
  await using patient = new Client();
  await patient.create("api", 3);
  assert.equal((await server.client.info("api")).capacity, 3);

  await server.close();
  await assert.rejects(sem.info("api"), UnavailableError);
  for (const [name, value] of Object.entries(production)) assert.equal(process.env[name], value);
});

test("a refusal ends an unlimited wait, and lasts until the reset", async () => {
  await using server = await TestServer.start();
  const work = () => server.client.withPermit("api", { capacity: 1 }, () => "done");
  assert.equal(await work(), "done");

  await server.refuse("api");
  await assert.rejects(work, { name: "NoPermitError", waitReason: "capacity" });
  await assert.rejects(work, { name: "NoPermitError", waitReason: "capacity" });

  await server.reset();
  assert.equal(await work(), "done");
});

test("revoke takes a permit away, and fails if none is held", async () => {
  await using server = await TestServer.start();
  const work = server.client.withPermit("api", { capacity: 1 }, () => server.revoke("api"));
  await assert.rejects(work, PermitLostError);
  await assert.rejects(server.revoke("api"), /no permit of "api" to revoke/);
});

test("a failure to start is one line", async (t) => {
  await assert.rejects(TestServer.start("--typo"), { message: /^the test server has not started: .*--typo.*$/ });

  const program = process.env.SEMSERVER_BIN;
  t.after(() => Object.assign(process.env, { SEMSERVER_BIN: program }));
  process.env.SEMSERVER_BIN = "/missing";
  await assert.rejects(TestServer.start(), { message: /^cannot find the program "\/missing"; .*SEMSERVER_BIN$/ });
});
