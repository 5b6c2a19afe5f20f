// A client reads the test server's address when the client is created. So if your module creates a client on import,
// start the test server first, and then load the module with `await import()`.
//
// The library ignores jest.useFakeTimers(), so waits and leases take real time.
import assert from "node:assert/strict";
import { after, afterEach, beforeEach, test } from "node:test";
import { Client, NoPermitError, PermitLostError } from "@semserver/client";
import { TestServer } from "@semserver/client/testing";

const server = await TestServer.start();
beforeEach(() => server.client.create("exports", 50, { groupLimit: 5 })); // your semaphores, as in production
afterEach(() => server.reset());
after(() => server.close());

// Your code.
const sem = new Client();
const runExport = (write: () => Promise<void>) => sem.withPermit("exports", { group: "acme" }, write);

test("refusal", async () => {
  await server.refuse("exports");
  await assert.rejects(
    runExport(async () => {}),
    NoPermitError,
  );
});

test("lost permit", async () => {
  await assert.rejects(
    runExport(() => server.revoke("exports")),
    PermitLostError,
  );
});
