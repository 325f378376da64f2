// The multiplexed call against a server that fails where a test says.

import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { create, fromBinary, toBinary, type MessageInitShape } from "@bufbuild/protobuf";
import { status, type ServerDuplexStream, type StatusObject } from "@grpc/grpc-js";
import * as v1 from "../src/gen/v1.js";
import { connect, OutcomeUnknownError, PermissionDeniedError, type Client } from "../src/index.js";
import { MultiplexSchedule } from "../src/multiplex-schedule.js";
import { BROKEN, refusal, scripted } from "./scripted.js";

type Stream = ServerDuplexStream<v1.MultiplexRequest, MessageInitShape<typeof v1.MultiplexResponseSchema>>;

const DENIED = refusal(status.PERMISSION_DENIED, "INSUFFICIENT_PERMISSIONS");

const appendOne = (store: Client) => store.append("s", [{ type: "T" }], { expect: "any" });

/** Appends until one append is an item. Returns its position and all attempts. Later single calls get `later`. */
async function appendItem(t: TestContext, onItem: (stream: Stream) => void, later?: StatusObject) {
  const node = { hasItem: false };
  const { store, server, attempts } = await scripted(t, v1.Streams.method.append, [
    (stream) => {
      if (node.hasItem && later) stream.emit("error", later);
      else stream.write({ lastPosition: node.hasItem ? 2n : 1n }, () => stream.end());
    },
  ]);
  const serve = (stream: Stream) =>
    stream.on("data", ({ items }: v1.MultiplexRequest) => {
      node.hasItem ||= items.length > 0;
      attempts.push(...items.map((item) => item.attempt));
      if (items.length > 0) onItem(stream);
      else stream.write({});
    });
  server.register(
    "/reckon.v1.Multiplexer/Multiplex",
    serve,
    (response) => Buffer.from(toBinary(v1.MultiplexResponseSchema, create(v1.MultiplexResponseSchema, response))),
    (bytes) => fromBinary(v1.MultiplexRequestSchema, bytes),
    "bidi",
  );
  for (;;) {
    const { lastPosition } = await appendOne(store);
    if (node.hasItem) return { lastPosition, attempts };
  }
}

test("broken call leaves the outcome unknown", async (t) => {
  assert.equal((await appendItem(t, (stream) => stream.end())).lastPosition, 2n);
  await assert.rejects(
    appendItem(t, (stream) => stream.emit("error", DENIED), DENIED),
    OutcomeUnknownError,
  );
});

test("declined item has had no effect", async (t) => {
  for (const response of [{ answers: [{}] }, { declinedFrom: 0n }])
    await assert.rejects(
      appendItem(t, (stream) => stream.write(response), DENIED),
      PermissionDeniedError,
    );
});

test("unanswered item is retried alone", async (t) => {
  assert.equal((await appendItem(t, () => undefined)).lastPosition, 2n);
});

test("each append numbers its attempts", async (t) => {
  const { attempts } = await appendItem(t, (stream) => stream.end());
  const retry = attempts.pop();
  for (const attempt of attempts) assert.match(attempt, /^[0-9a-f]{16}-1$/);
  assert.equal(new Set(attempts).size, attempts.length);
  assert.equal(retry, attempts.at(-1)?.replace("-1", "-2"));
});

test("deletion numbers its attempts", async (t) => {
  const { store, attempts } = await scripted(t, v1.Streams.method.delete, [{ error: BROKEN }, { answers: [{}] }]);
  await store.deleteStream("s", { expect: "any" });
  const callId = attempts[0]?.slice(0, 16) ?? "";
  assert.deepEqual(attempts, [`${callId}-1`, `${callId}-2`]);
});

test("repeated call continues the numbers", async (t) => {
  const { store, attempts } = await scripted(t, v1.Streams.method.delete, [() => first.abort(), { answers: [{}] }]);
  const first = new AbortController();
  await assert.rejects(store.deleteStream("s", { expect: "any", signal: first.signal }));
  await store.deleteStream("s", { expect: "any" });
  await store.deleteStream("s", { expect: "any" });
  assert.equal(attempts[1], attempts[0]?.replace("-1", "-2"));
  assert.match(attempts[2] ?? "", /-1$/);
});

test("refused retry keeps the numbers", async (t) => {
  const scripts = [{ error: BROKEN }, { error: refusal(status.PERMISSION_DENIED, "REVOKED") }, { answers: [{}] }];
  const { store, attempts } = await scripted(t, v1.Streams.method.delete, scripts);
  await assert.rejects(store.deleteStream("s", { expect: "any" }));
  await store.deleteStream("s", { expect: "any" });
  assert.equal(attempts[2], attempts[0]?.replace("-1", "-3"));
});

test("rebuilt append continues the numbers", async (t) => {
  const { store, attempts } = await scripted(t, v1.Streams.method.append, [() => first.abort(), { answers: [{}] }]);
  const first = new AbortController();
  const event = { type: "T", id: crypto.randomUUID() };
  await assert.rejects(store.append("s", [event], { expect: "any", signal: first.signal }), OutcomeUnknownError);
  await store.append("s", [{ ...event, tags: ["rebuilt"] }], { expect: "any" });
  assert.equal(attempts[1], attempts[0]?.replace("-1", "-2"));
});

test("older node gets single calls", async (t) => {
  const { store, requests } = await scripted(t, v1.Streams.method.append, [{ answers: [{}] }]);
  for (let count = 0; count < 100; count++) await appendOne(store);
  assert.equal(requests.length, 100);
});

test("multiplex is true or false", () => {
  assert.throws(() => connect("reckon://a?multiplex=no"), /multiplex is "no", but must be true or false/);
});

test("pause doubles until a call succeeds", () => {
  const schedule = new MultiplexSchedule();
  const opened = [];
  for (let second = 0; second < 40; second++) {
    for (let request = 0; request < 100; request++) {
      if (!schedule.countRequest(second * 1000)) continue;
      opened.push(second);
      if (second === 30) schedule.recordSuccess(second * 1000);
      else schedule.recordFailure(second * 1000);
    }
  }
  assert.deepEqual(opened, [0, 2, 6, 14, 30, 31, 33, 37]);
});
