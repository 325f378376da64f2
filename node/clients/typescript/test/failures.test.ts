import assert from "node:assert/strict";
import { test } from "node:test";
import { status } from "@grpc/grpc-js";
import { connect, OutcomeUnknownError, v1, type Lack } from "../src/index.js";
import { CALLS_IN_FLIGHT_MAX, PINGED_REQUEST_BYTES_MAX } from "../src/limits.js";
import { BROKEN, refusal, scripted } from "./scripted.js";

const { append, read, readAll } = v1.Streams.method;
const { follow, consume } = v1.Subscriptions.method;
const EXPIRED = refusal(status.UNAUTHENTICATED, "EXPIRED");
const EVENTS = [{ type: "Placed" }];
const message = <const C, V>(name: C, value: V) => ({ message: { case: name, value } });
const batch = (...numbers: bigint[]) =>
  message("events", { events: numbers.map((it) => ({ version: it, position: it })) });

test("retried append keeps its ids", async (t) => {
  const { store, requests } = await scripted(t, append, [{ error: BROKEN }, { error: EXPIRED }, { answers: [{}] }]);
  const {
    eventIds: [id = ""],
  } = await store.append("s", EVENTS, { expect: 2n ** 53n + 1n });
  assert.match(id, /^.{8}-.{4}-7.{3}-[89ab].{3}-.{12}$/);
  assert.deepEqual(
    requests.map((it) => it.appends[0]?.events[0]?.eventId),
    [id, id, id],
  );
  assert.equal(requests[0]?.appends[0]?.expectation?.kind.value, 9007199254740993n);
});

test("append fails certainly only with proof", async (t) => {
  const denied = refusal(status.PERMISSION_DENIED, "INSUFFICIENT_PERMISSIONS");
  const conflict = (actual: string, expected = "3") =>
    refusal(status.FAILED_PRECONDITION, "WRONG_EXPECTED_VERSION", { expected, actual });
  for (const [errors, name] of [
    [[refusal(status.RESOURCE_EXHAUSTED, "DISK_FULL"), denied], "PermissionDeniedError"],
    [[EXPIRED], "UnauthenticatedError"],
    [[BROKEN, denied], "OutcomeUnknownError"],
    [[refusal(status.INTERNAL, "INTERNAL")], "OutcomeUnknownError"],
    [[BROKEN, conflict("4")], "WrongExpectedVersionError"],
    [[BROKEN, conflict("2")], "OutcomeUnknownError"],
    [[BROKEN, conflict("2", "stream_exists")], "OutcomeUnknownError"],
  ] as const) {
    const { store } = await scripted(
      t,
      append,
      errors.map((error) => ({ error })),
    );
    await assert.rejects(store.append("s", EVENTS, { expect: 3 }), { name });
  }
});

test("aborted or unanswered append has an unknown outcome", async (t) => {
  const stop = new AbortController();
  const { store, url } = await scripted(t, append, [() => stop.abort()]);
  const options = { expect: 0, signal: stop.signal };
  await assert.rejects(store.append("s", EVENTS, options), OutcomeUnknownError);
  await assert.rejects(store.append("s", EVENTS, options), { name: "AbortError" });
  const impatient = connect(`${url}?timeout=50ms`);
  await assert.rejects(impatient.append("s", EVENTS, { expect: 0 }), OutcomeUnknownError);
  impatient.close();
  await assert.rejects(impatient.append("s", EVENTS, { expect: 0 }), /the client is closed/);
});

test("long upload and NO_QUORUM open new connections", async (t) => {
  const peers: string[] = [];
  const { store } = await scripted(t, append, [
    (stream) => {
      if (peers.push(stream.getPeer()) === 3) stream.emit("error", refusal(status.UNAVAILABLE, "NO_QUORUM"));
      else stream.write({}, () => stream.end());
    },
  ]);
  await store.raw.streams.append({});
  await store.raw.streams.append({ appends: [{ events: [{ data: new Uint8Array(PINGED_REQUEST_BYTES_MAX) }] }] });
  await store.append("s", EVENTS, { expect: 0 });
  assert.deepEqual(
    peers.map((it) => peers.indexOf(it)),
    [0, 1, 0, 3],
  );
});

test("raw call is sent once", async (t) => {
  const { store, requests } = await scripted(t, append, [{ error: BROKEN }]);
  await assert.rejects(store.raw.streams.append({}), { name: "UnavailableError" });
  assert.equal(requests.length, 1);
});

test("resumed read keeps its end and limit", async (t) => {
  const { store, requests, resumed } = await scripted(t, readAll, [
    {
      answers: [message("header", { nextPosition: 9n }), batch(0n, 1n), message("events", { continueAt: 5n })],
      error: EXPIRED,
    },
    { answers: [message("header", { nextPosition: 20n }), batch(8n, 9n)] },
  ]);
  const events = await store.readAll({}, { limit: 6, consistency: "stale" }).toArray();
  assert.deepEqual(
    events.map((it) => it.position),
    [0n, 1n, 8n],
  );
  const { startFrom, limit, consistency } = requests[1] ?? assert.fail();
  assert.deepEqual([startFrom?.kind.value, limit, consistency?.kind.value, resumed], [5n, 4n, 8n, ["", "9"]]);
});

test("backward read resumes at its first end", async (t) => {
  const header = message("header", { lastVersion: 1n });
  const { store, requests } = await scripted(t, read, [
    { answers: [header], error: BROKEN },
    { answers: [header, batch(1n, 0n)], error: BROKEN },
  ]);
  assert.equal((await store.read("s", { backward: true }).toArray()).length, 2);
  assert.deepEqual(
    requests.map((it) => it.startFrom?.kind.value),
    [true, 1n],
  );
});

test("decision on an incomplete history is refused", async (t) => {
  const flawed = [{ erased: true }, { upcastError: "failed" }].map((flaw) =>
    message("events", { events: [flaw, { version: 1n }, { version: 2n }] }),
  );
  for (const events of [batch(0n, 2n), batch(1n, 2n), batch(0n, 1n), ...flawed]) {
    const { store } = await scripted(t, read, [{ answers: [message("header", { lastVersion: 2n }), events] }]);
    await assert.rejects(store.decide("s", { initial: () => 0, evolve: () => 0, decide: () => [] }), {
      name: "IncompleteHistoryError",
    });
  }
});

test("follower outlasts an expired token", async (t) => {
  const header = message("header", { fromPosition: 70n, fromVersion: 7n });
  for (const [stream, from, start] of [
    ["s", "end", 7n],
    ["s", "start", 7n],
    [undefined, "end", 70n],
  ] as const) {
    const { store, requests } = await scripted(t, follow, [
      { answers: [header], error: EXPIRED },
      { error: EXPIRED },
      { error: EXPIRED },
      { answers: [header, message("events", { overtaken: true }), batch(start)] },
    ]);
    const reports: unknown[] = [];
    const following = store.follow({
      stream,
      from,
      onError: (error) => reports.push(error.reason),
      onLack: (lack: Lack) => reports.push(lack.kind),
    });
    assert.equal((await following.next()).value?.version, start);
    assert.deepEqual([requests.at(-1)?.startFrom?.kind.value, reports], [start, ["EXPIRED", "overtaken"]]);
    store.close();
    assert.equal((await following.next()).done, true);
  }
});

test("reopened consumer acknowledges before it stops", async (t) => {
  const acks: bigint[] = [];
  const { store } = await scripted(t, consume, [
    { answers: [message("opened", {})], error: EXPIRED },
    (stream) => {
      stream.write(message("opened", {}));
      stream.write(message("deliveries", { deliveries: [1n, 2n].map((id) => ({ id, event: {} })) }));
      stream.on(
        "data",
        ({ message }: v1.ConsumeRequest) => message.case === "settle" && acks.push(...message.value.ack),
      );
      stream.on("end", () => stream.end());
    },
  ]);
  const stop = new AbortController();
  await store.consume("c", () => stop.abort(), { signal: stop.signal, concurrency: 2 });
  assert.deepEqual(acks, [1n]);
  const onError = () => assert.fail("fatal");
  await assert.rejects(
    store.consume("c", () => assert.fail(), { onError }),
    /fatal/,
  );
});

test("calls beyond the limit wait unsent", async (t) => {
  const { store, requests } = await scripted(t, append, [{ answers: [{}] }]);
  const send = (signal?: AbortSignal) => store.append("s", EVENTS, { expect: "any", signal });
  const burst = Array.from({ length: CALLS_IN_FLIGHT_MAX + 5 }, () => send());
  const stop = new AbortController();
  const queued = send(stop.signal);
  stop.abort();
  await assert.rejects(queued, { name: "AbortError" });
  await Promise.all(burst);
  assert.equal(new Set(requests.map((it) => it.appends[0]?.events[0]?.eventId)).size, burst.length);
});

test("removal throws unless the stream is new", async (t) => {
  for (const [deleted, from, throws] of [
    [true, "start", false],
    [true, 1, true],
    [false, "start", true],
  ] as const) {
    const removed = { firstVersion: 2n, deleted };
    const header = message("header", { firstVersion: 2n, lastVersion: 2n, removed });
    const reader = await scripted(t, read, [{ answers: [header, batch(2n)] }]);
    const follower = await scripted(t, follow, [{ answers: [message("header", { leftOut: { removed } }), batch(2n)] }]);
    for (const events of [reader.store.read("s", { from }), follower.store.follow({ stream: "s", from })]) {
      const first = events[Symbol.asyncIterator]().next();
      if (throws) await assert.rejects(first, { name: "IncompleteHistoryError", message: /onLack/ });
      else assert.equal((await first).value?.version, 2n);
    }
  }
});

test("removed and erased events have separate options", async (t) => {
  const header = message("header", { removed: { position: 7n }, nextPosition: 9n });
  const events = message("events", { events: [{ erased: true }], doubt: true });
  const { store } = await scripted(t, readAll, [{ answers: [header, events] }]);
  const decide = (options: object) =>
    store.decideByQuery([{ tags: ["t"] }], { initial: () => 0, evolve: () => 0, decide: () => [], ...options });
  await assert.rejects(decide({ allowErased: true }), /position 7.*allowRemoved: true/);
  await assert.rejects(decide({ allowRemoved: true }), /allowErased: true/);
  assert.equal((await decide({ allowIncomplete: true })).doubt, true);
  await assert.rejects(decide({ allowIncomplete: true, refuseDoubt: true }), /may match/);
});

test("a doubt fails a decision by default", async (t) => {
  const answers = [message("header", { nextPosition: 9n }), message("events", { doubt: true })];
  const { store } = await scripted(t, readAll, [{ answers }]);
  const decider = { initial: () => 0, evolve: () => 0, decide: () => [] };
  await assert.rejects(store.decideByQuery([{ tags: ["t"] }], decider), /may match.*allowRemoved: true/);
});

test("untilCaughtUp waits for a retry", async (t) => {
  const attempts: number[] = [];
  const { store } = await scripted(t, consume, [
    (stream) => {
      stream.write(message("opened", {}));
      stream.write(message("deliveries", { deliveries: [{ id: 1n, attempt: attempts.length + 1, event: {} }] }));
      stream.write(message("caughtUp", {}));
      stream.on("end", () => stream.end());
    },
  ]);
  const options = { untilCaughtUp: true, onError: () => undefined };
  await store.consume("c", (_, { attempt }) => assert.ok(attempts.push(attempt) > 1), options);
  assert.deepEqual(attempts, [1, 2]);
});

test("hanging handler is aborted after its call broke", async (t) => {
  const opened = message("opened", { subscription: { definition: { ackTimeoutMs: 20n } } });
  const answers = [opened, message("deliveries", { deliveries: [{ id: 1n, event: {} }] })];
  const { store } = await scripted(t, consume, [{ answers }, { error: refusal(status.PERMISSION_DENIED, "REVOKED") }]);
  const signals: (AbortSignal | undefined)[] = [];
  const options = { extendForMs: 0, onError: () => undefined };
  await assert.rejects(
    store.consume("c", (_, { signal }) => new Promise(() => signals.push(signal)), options),
    /REVOKED/,
  );
  assert.equal(signals[0]?.aborted, true);
});

test("failing follower warns once", async (t) => {
  const header = message("header", {});
  const failing = { answers: [header], error: refusal(status.UNAVAILABLE, "KEY_UNAVAILABLE") };
  const { store, requests } = await scripted(t, follow, [
    failing,
    failing,
    failing,
    failing,
    { answers: [header, batch(0n)] },
  ]);
  t.mock.method(performance, "now", () => requests.length * 40_000);
  const reports: unknown[] = [];
  await store.follow({ onError: (error) => reports.push(requests.length, error.reason) }).next();
  assert.deepEqual(reports, [3, "KEY_UNAVAILABLE"]);
});

test("handler beyond the ack timeout causes a warning", async (t) => {
  const { store } = await scripted(t, consume, [
    (stream) => {
      stream.write(message("opened", { subscription: { definition: { ackTimeoutMs: 500n } } }));
      if (now === 0) stream.write(message("deliveries", { deliveries: [{ event: { streamId: "s" } }] }));
      stream.write(message("caughtUp", {}));
      stream.on("end", () => stream.end());
    },
  ]);
  let now = 0;
  t.mock.method(performance, "now", () => now);
  const { mock } = t.mock.method(process, "emitWarning", () => undefined);
  await store.consume("c", () => (now += 2500), { untilCaughtUp: true });
  assert.match(String(mock.calls[0]?.arguments[0]), /of c took 2500 ms for s@0 .* 500 ms/);
});
