// The two parsers, which need no server.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { inspect } from "node:util";
import { parseAddresses } from "../dist/esm/address.js";
import type { ClientOptions } from "../dist/esm/options.js";
import { Decoder, ErrorReply, encode, type Reply } from "../dist/esm/resp.js";

test("replies are decoded wherever the stream is split", () => {
  const stream = Buffer.from("+OK\r\n-NOSEM no\r\n*4\r\n:-1\r\n$-1\r\n*0\r\n*2\r\n$4\r\nö\r\n\r\n$0\r\n\r\n*-1\r\n");
  for (let size = 1; size <= stream.length; size++) {
    const decoder = new Decoder();
    const replies: Reply[] = [];
    for (let start = 0; start < stream.length; start += size) {
      decoder.push(stream.subarray(start, start + size));
      for (let reply = decoder.next(); reply !== undefined; reply = decoder.next()) replies.push(reply);
    }
    assert.deepEqual(replies, ["OK", new ErrorReply("NOSEM no"), [-1, null, [], ["ö\r\n", ""]], null]);
  }
});

test("another protocol is rejected", () => {
  for (const text of ["H", ":one\r\n", "* OK IMAP ready\r\n"]) {
    const decoder = new Decoder();
    decoder.push(Buffer.from(text));
    assert.throws(() => decoder.next(), SyntaxError);
  }
});

test("the lengths in a command count bytes", () => {
  assert.equal(encode(["ö", 12]), "*2\r\n$2\r\nö\r\n$2\r\n12\r\n");
});

test("each form of address is parsed", () => {
  const addresses = "a, b:1,[::1],[::1]:2,redis://c/0,rediss://u:p@d:3/,/run/s,unix:/run/t";
  const parsed = parseAddresses({ addresses }, {});
  assert.deepEqual(
    parsed.map(({ label, tls }) => (tls ? `tls ${label}` : label)),
    ["a:7360", "b:1", "[::1]:7360", "[::1]:2", "c:7360", "tls d:3", "/run/s", "/run/t"],
  );
});

test("an invalid address is rejected without being quoted", () => {
  const invalid = ["", "a,", "7360", ":7360", "a:0", "a:99999", "a b", "a..b", "::1", "[a]", "http://a", "unix:a"];
  const urls = ["a/1", "a?db=0", "sesame@a", "u:%sesame@a", "u:sesame/@a", "u:sesame#@a", "u:1,sesame@a"];
  for (const addresses of [...invalid, ...urls.map((url) => `redis://${url}`), "redis://u:1,/sesame@a"]) {
    const check = (error: unknown) => error instanceof TypeError && !inspect(error).includes("sesame");
    assert.throws(() => parseAddresses({ addresses }, {}), check, addresses);
  }
});

test("the login comes from the URL, the options or the environment", () => {
  const env = { SEMSERVER_USER: "env", SEMSERVER_PASSWORD: "3", SEMSERVER_PASSWORD_FILE: "" };
  const auth = (options: ClientOptions) => parseAddresses(options, env)[0]?.login?.command();
  assert.deepEqual(auth({ addresses: "redis://url:%2C1@a", password: "2" }), ["AUTH", "url", ",1"]);
  assert.deepEqual(auth({ password: "2" }), ["AUTH", "default", "2"]);
  assert.deepEqual(auth({}), ["AUTH", "env", "3"]);
  assert.throws(() => parseAddresses({}, { ...env, SEMSERVER_PASSWORD_FILE: "file" }), /not both/);
});

test("a password file is checked at once, and read for each login", (t) => {
  const dir = mkdtempSync(join(tmpdir(), "semserver-"));
  t.after(() => rmSync(dir, { recursive: true }));
  const passwordFile = join(dir, "password");
  assert.throws(() => parseAddresses({ passwordFile }, {}), /cannot read the password file: ENOENT/);

  writeFileSync(passwordFile, "old\n");
  const [address] = parseAddresses({ passwordFile }, {});
  writeFileSync(passwordFile, "new\r\nsecond line\n");
  assert.deepEqual(address?.login?.command(), ["AUTH", "default", "new"]);
});
