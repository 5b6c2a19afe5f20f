// The names that stand for the reader's own code in a block of JavaScript or TypeScript.
// They are global, so that a block can declare its own.
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "@semserver/client";

function work() {
  const output = execFileSync("work", { encoding: "utf8" });
  console.log(output);
  return output;
}

const service = createServer((_, response) => response.setHeader("Connection", "close").end(work()));
service.listen(0, "127.0.0.1").unref();
await once(service, "listening");
const url = `http://127.0.0.1:${service.address().port}`;

// The rows never end, so only the loss of its permit stops a block that saves them.
function* rows() {
  for (;;) yield "row";
}

// It gets SIGTERM in the middle of its work.
async function runBatch(signal) {
  work();
  process.kill(process.pid, "SIGTERM");
  await sleep(3_600_000, undefined, { signal });
}

async function printResponse(handler) {
  const response = await handler(new Request(url));
  const hours = Math.round(response.headers.get("Retry-After") / 3600);
  console.log(`${response.status}, retry in ${hours} hours`);
}

Object.assign(globalThis, {
  sem: new Client(),
  url,
  work,
  callApi: work,
  warmCache: work,
  prompt: "Hi",
  askModel: async () => ({ usage: { total_tokens: 4500 } }),
  rows: rows(),
  save: () => sleep(100),
  runBatch,
  printResponse,
});
