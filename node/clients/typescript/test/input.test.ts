import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "node:test";
import { inspect } from "node:util";
import { Credentials } from "../src/credentials.js";
import { v1 } from "../src/index.js";
import { decodeData, encodeData } from "../src/json.js";
import { findChange } from "../src/state.js";
import { parseUrl } from "../src/url.js";
import { scripted } from "./scripted.js";

const withoutSecret = (text: string) => (error: Error) =>
  error.message.includes(text) && !inspect(error).includes("secret");

test("URL gives endpoints, TLS and timeout", () => {
  assert.deepEqual(parseUrl("reckon://a,[::1]:9?timeout=1m"), {
    endpoints: ["a:7430", "[::1]:9"],
    tls: false,
    multiplex: true,
    timeoutMs: 60_000,
    parameters: { timeout: "1m" },
  });
  assert.equal(parseUrl("reckon://a?ca_file=/a+b%20c@d").parameters.ca_file, "/a+b c@d");
  for (const url of ["reckons://a", "reckon://a?store=s", "reckon://a?token_file=t"]) assert.ok(parseUrl(url).tls);
});

test("invalid URL is refused without its secrets", () => {
  for (const [rest, text] of Object.entries({
    "": "must be a host",
    "a,": "must be a host",
    "::1": "[IPv6]",
    "a:65536": "65535",
    "me:secret@a": "no user",
    "me:1?secret@a": "no user",
    "a/b": "no path",
    "a#b": "fragment",
    "a?token=secret": '"token" is unknown',
    "a?eyJsecret": "<hidden>",
    "a?store=": "empty",
    "a?store=a&store=b": "repeated",
    "a?store=%": "escape",
    "a?key_file=k": "needs certificate_file",
    "a?timeout=5": "10s",
    "a?timeout=0s": "from 1ms",
  }))
    assert.throws(() => parseUrl(`reckon://${rest}`), withoutSecret(text), rest);
  assert.throws(() => parseUrl("a:7430"), /reckon:\/\//);
});

test("files are read again and never shown", (t) => {
  const folder = mkdtempSync(`${tmpdir()}/reckon-`);
  t.after(() => rmSync(folder, { recursive: true }));
  const file = `${folder}/file`;
  const using = (name: string) => new Credentials(parseUrl(`reckon://a?store=shop&${name}=${file}`));
  let now = 0;
  t.mock.method(performance, "now", () => (now += 60_000));
  const credentials = using("token_file");
  assert.throws(() => credentials.forCall(), /token_file .* ENOENT/);
  for (const encoding of ["utf8", "utf16le"] as const) {
    writeFileSync(file, `\ufeff${encoding}\r\n`, encoding);
    assert.deepEqual(credentials.forCall().getMap(), { authorization: `Bearer ${encoding}`, "reckon-store": "shop" });
  }
  writeFileSync(file, "secret\nsecret");
  assert.throws(() => credentials.forCall(), withoutSecret("one token"));
  for (const name of ["ca_file", "certificate_file"])
    assert.throws(() => using(name).forChannel("a"), withoutSecret(name));
  rmSync(file);
  execFileSync("mkfifo", [file]);
  assert.throws(() => credentials.forCall(), /is a pipe/);
});

test("JSON keeps integers and text exact", () => {
  const text = String.raw`{"a":[9007199254740993,-18446744073709551615,9007199254740991,0.1234567890123456],"__proto__":"\"9007199254740993\\"}`;
  const value = decodeData(Buffer.from(text), "application/cloudevents+json; charset=utf-8") as { a: unknown };
  assert.deepEqual(value.a, [9007199254740993n, -18446744073709551615n, 9007199254740991, 0.1234567890123456]);
  assert.equal(Buffer.from(encodeData("data", value).bytes).toString(), text);
  const floats = [1e20, -(2 ** 53)];
  assert.deepEqual(decodeData(encodeData("data", floats).bytes, ""), floats);
  assert.deepEqual(decodeData(Buffer.from("{"), "application/json"), Buffer.from("{"));
  assert.deepEqual(decodeData(Buffer.from("1"), "text/plain"), Buffer.from("1"));
});

test("mistakes of plain JavaScript send nothing", async (t) => {
  const { store, requests } = await scripted(t, v1.Streams.method.append, []);
  const append = (options: unknown, event = {}) => store.append("s", [{ type: "T", ...event }], options as never);
  const any = { expect: "any" };
  class Cart {
    readonly #total = 1;
    get total() {
      return this.#total;
    }
  }
  const surplus = ["s", {}, { attemps: 1 }] as unknown as [never, never];
  const cases: [() => unknown, RegExp][] = [
    [() => append(undefined), /options is undefined.*expect/],
    [() => append({}), /expect is undefined/],
    [() => append({ expected: 1 }), /expected is unknown/],
    [() => append({ expect: -2 }), /expect is -2/],
    [() => append({ expect: 2 ** 53 }), /safe integer/],
    [() => append({ condition: { query: [{ tag: ["a"] }] } }), /tag is unknown/],
    [() => append({ condition: { query: [] } }), /at least one/],
    [() => append(any, { payload: 1 }), /payload is unknown/],
    [() => append(any, { id: "" }), /UUID/],
    [() => append(any, { tags: "a" }), /tags is 'a'.*array/],
    [() => append(any, { type: "\ud800" }), /well-formed/],
    [() => append(any, { data: { total: NaN } }), /total in events\[0\].data is NaN/],
    [() => append(any, { data: new Map() }), /JSON/],
    [() => append(any, { data: new Uint8Array(17 << 20) }), /at most 16777216/],
    [() => append(any, { data: new Cart() }), /toJSON/],
    [() => append(any, { data: { at: new Date(NaN) } }), /valid Date/],
    [() => append(any, { data: [new Uint8Array(1)] }), /base64/],
    [() => append(any, { data: [Buffer.from("a")] }), /base64/],
    [() => store.decide(...surplus), /decide got 3 arguments/],
    [() => store.raw.streams.append(...surplus), /append got 3 arguments/],
    [() => store.read("s", { limit: 0 }), /limit is 0/],
    [() => store.readAll({ type: "T" } as never).toArray(), /filter.type is unknown/],
    [() => store.follow("s" as never).next(), /options is 's'/],
    [() => store.consume("c", () => 0, { signal: new AbortController() } as never), /AbortSignal/],
    [() => store.createSubscription("c", { stream: "s", eventType: "T" }), /one of stream/],
    [() => store.createSubscription("c", "all", { retries: 1 } as never), /retries is unknown.*maxRetries/],
    [() => store.raw.streams.append({ appends: [{ expectation: { version: 1 } }] } as never), /version is unknown/],
  ];
  for (const [call, message] of cases)
    await assert.rejects(Promise.resolve().then(call), { name: "InvalidArgumentError", message });
  assert.deepEqual(requests, []);
});

test("getter and missing prototype are not restored", () => {
  assert.ok(findChange(Object.defineProperty({}, "n", { enumerable: true, get: () => 2 }), { n: 2 }));
  assert.ok(findChange(Object.create(null), {}));
  assert.equal(findChange({ n: 2 }, { n: 2 }), undefined);
});
