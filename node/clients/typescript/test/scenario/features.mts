import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import {
  AppendConditionFailedError,
  IncompleteHistoryError,
  NotFoundError,
  Park,
  WrongExpectedVersionError,
  type Client,
  type Lack,
  type Reading,
  type ReadOptions,
  type Selector,
} from "@reckon/client";

export const features = [
  appends,
  carriesData,
  reads,
  decidesByQuery,
  reportsLacks,
  decides,
  usesSnapshots,
  follows,
  consumes,
  stopsConsuming,
  callsRawStubs,
];
export const range = (length: number) => Array.from({ length }, (_, index) => index);

const counted = (count: number) => range(count).map((n) => ({ type: "Counted", data: { n } }));
const versions = async (reading: Reading) => (await reading.toArray()).map((event) => Number(event.version));
const counter = {
  initial: () => 0,
  evolve: (count: number) => count + 1,
  decide: (count: number) => [{ type: "Counted", data: count }],
};
const onLack = (lack: Lack) => assert.fail(`unexpected lack: ${lack.kind}`);

async function appends(store: Client) {
  const events = [{ type: "Placed", id: randomUUID(), tags: ["coupon:1"] }];
  const first = await store.append("a", events, { expect: "no-stream" });
  assert.deepEqual(await store.append("a", events, { expect: "no-stream" }), first);
  await assert.rejects(store.append("a", counted(1), { expect: "no-stream" }), {
    name: "WrongExpectedVersionError",
    actual: 0n,
    retryable: false,
    values: { stream: "a", actual: "0", expected: "-1" },
  });
  const both = (expect: number) =>
    store.appendMany([
      { stream: "b", events: counted(1), expect: "no-stream" },
      { stream: "a", events: counted(2), expect },
    ]);
  assert.equal((await store.append("a", counted(1), { expect: "exists" })).version, 1n);
  await assert.rejects(both(0), WrongExpectedVersionError);
  await assert.rejects(store.read("b").toArray(), NotFoundError);
  assert.deepEqual(Object.fromEntries((await both(1)).versions), { a: 3n, b: 0n });
  const query = [{ tags: ["coupon:1"] }];
  await assert.rejects(store.append("b", counted(1), { condition: { query } }), AppendConditionFailedError);
  await store.append("b", counted(1), { condition: { query, fromPosition: first.lastPosition + 1n } });
}

async function carriesData(store: Client) {
  const event = {
    type: "Grüße",
    id: randomUUID(),
    data: { id: 9007199254740993n, text: "<b>😀" },
    metadata: { by: 1 },
    tags: ["t"],
    causationId: "cause",
    correlationId: "all",
    actorId: "ada",
    schemaVersion: 2,
    occurredAt: new Date(5),
  };
  await store.append("data", [event], { expect: "any" });
  const [read] = await store.read("data").toArray();
  assert.deepEqual(read, { ...read, ...event });
  const state = Buffer.alloc(5 << 20, 7);
  await store.saveSnapshot("data", 0, state);
  assert.ok(state.equals((await store.loadSnapshot<Uint8Array>("data"))?.state ?? Buffer.of()));
  await assert.rejects(store.append("data", [{ type: "Huge", data: state.subarray(0, 1 << 20) }], { expect: 0 }), {
    name: "InvalidArgumentError",
    reason: "LIMIT_EXCEEDED",
  });
}

async function reads(store: Client) {
  const { lastPosition } = await store.append("read", counted(4), { expect: "no-stream" });
  const cases: [ReadOptions, number[]][] = [
    [{ consistency: { atLeastPosition: lastPosition } }, [0, 1, 2, 3]],
    [{ from: 1, limit: 2 }, [1, 2]],
    [{ from: 9 }, []],
    [{ from: new Date(0) }, [0, 1, 2, 3]],
    [{ backward: true, limit: 1 }, [3]],
    [{ backward: true, from: 9n }, [3, 2, 1, 0]],
  ];
  for (const [options, expected] of cases)
    assert.deepEqual(await versions(store.read("read", { ...options, onLack })), expected);
  const all = store.readAll({ streamPrefix: "read", types: ["Counted"], expression: "event.data.n > 1" });
  assert.deepEqual(await versions(all), [2, 3]);
  assert.ok(all.nextPosition > lastPosition);
}

async function reportsLacks(store: Client) {
  const kinds = new Set<string>();
  const options = { onLack: (lack: Lack) => void kinds.add(lack.kind) };
  const reported = (kind: string) => assert.ok(kinds.delete(kind) && kinds.size === 0, kind);
  await store.append("cut", counted(3), { expect: "no-stream" });
  await store.readAll({ streamPattern: "cu?", expression: "event.data.absent > 1" }, options).toArray();
  reported("filterFailures");
  await store.raw.streams.truncate({ streamId: "cut", beforeVersion: 2n });
  for (const backward of [false, true]) {
    assert.deepEqual(await versions(store.read("cut", { ...options, backward })), [2]);
    reported("removed");
  }
  const following = store.follow({ stream: "cut", ...options });
  assert.equal((await following.next()).value?.version, 2n);
  await following.return();
  reported("removed");
  await store.createSubscription("future", "all", { from: 1_000_000, ...options });
  reported("futurePositions");
  await store.follow({ stream: "cut", from: 4, untilCaughtUp: true, ...options }).next();
  reported("futureVersions");
  const lenient = { ...counter, decide: () => [], allowIncomplete: true };
  assert.equal((await store.decide("cut", lenient)).state, 1);
  assert.equal((await store.decideByQuery([{ types: ["Enrolled"] }], lenient)).state, 2);
  await assert.rejects(
    store.decideByQuery([{ types: ["Counted"] }], { ...counter, decide: () => [] }),
    IncompleteHistoryError,
  );
}

async function decides(store: Client) {
  await Promise.all(range(6).map(() => store.decide("count", counter)));
  assert.deepEqual(
    (await store.read("count").toArray()).map((event) => event.data),
    range(6),
  );
  assert.deepEqual(await store.decide("count", { ...counter, decide: () => [] }), {
    state: 6,
    stateVersion: 5n,
    appended: undefined,
  });
  const seen: number[] = [];
  const overtaken = async (count: number) => {
    seen.push(count);
    await store.append("count", counted(1), { expect: "any" });
    return counted(1);
  };
  await assert.rejects(
    store.decide("count", { ...counter, decide: overtaken, attempts: 2 }),
    WrongExpectedVersionError,
  );
  assert.deepEqual(seen, [6, 7]);
  await store.raw.streams.delete({ streamId: "count" });
  for (const count of range(2)) assert.equal((await store.decide("count", counter)).state, count);
  assert.deepEqual(await versions(store.read("count")), [8, 9]);
}

async function usesSnapshots(store: Client) {
  const decider = { ...counter, snapshot: true };
  assert.equal((await store.decide("snap", decider)).state, 0);
  await store.append("snap", counted(3), { expect: 0 });
  assert.equal(await store.loadSnapshot("snap"), undefined);
  await store.saveSnapshot("snap", 1, 100);
  assert.equal((await store.decide("snap", decider)).state, 102);
  await store.raw.streams.truncate({ streamId: "snap", beforeVersion: 2n });
  assert.equal((await store.decide("snap", decider)).state, 103);
  await assert.rejects(store.decide("snap", counter), IncompleteHistoryError);
  await store.saveSnapshot("snap", 5, "200", { schemaVersion: 2 });
  await store.raw.streams.truncate({ streamId: "snap", beforeVersion: 6n });
  await assert.rejects(store.decide("snap", decider), IncompleteHistoryError);
  const { state, appended } = await store.decide("snap", {
    ...counter,
    snapshot: { schemaVersion: 2, restore: Number },
  });
  assert.deepEqual([state, appended?.version], [200, 6n]);
}

async function decidesByQuery(store: Client) {
  const tags = ["course:1"];
  const enrol = (student: number) =>
    store.decideByQuery([{ types: ["Enrolled"], tags }], {
      ...counter,
      decide: (count) => (count < 2 ? [{ stream: `student-${student}`, events: [{ type: "Enrolled", tags }] }] : []),
    });
  const decisions = await Promise.all(range(5).map(enrol));
  assert.equal(decisions.filter((decision) => decision.appended).length, 2);
  assert.equal((await store.readAll({ tags }).toArray()).length, 2);
}

async function follows(store: Client) {
  const append = () => store.append("live", [{ type: "Live" }], { expect: "any" });
  await append();
  const seen = [];
  for await (const event of store.follow({ filter: { types: ["Live"] }, from: "end", onCaughtUp: append }))
    if (seen.push(event.version) === 2) break;
  assert.deepEqual(seen, [1n, 2n]);
  const stored = [];
  for await (const event of store.follow({ stream: "live", untilCaughtUp: true })) stored.push(event.version);
  assert.deepEqual(stored.slice(0, 3), [0n, 1n, 2n]);
}

async function consumes(store: Client) {
  await store.append(
    "jobs",
    ["Fine", "Flaky", "Bad", "Last"].map((type) => ({ type, tags: [type], data: { job: type } })),
    { expect: "no-stream" },
  );
  const create = (maxRetries: number) =>
    store.createSubscription("jobs", { stream: "jobs" }, { maxRetries, retryBackoffMsMin: 10, holdKey: false });
  await create(3);
  assert.deepEqual(await create(3), { created: false });
  await assert.rejects(create(4), { reason: "SUBSCRIPTION_EXISTS" });
  const done = new Set<string>();
  const errors: unknown[] = [];
  const failure = new Error("€".repeat(5000));
  await store.consume(
    "jobs",
    ({ type }) => {
      if (type === "Flaky" && errors.length === 0) throw failure;
      if (type === "Last" && errors.length === 1) throw failure;
      if (type === "Bad") throw new Park("no address");
      done.add(type);
    },
    { untilCaughtUp: true, concurrency: 4, onError: (error) => errors.push(error) },
  );
  assert.deepEqual(
    [[...done], errors],
    [
      ["Fine", "Flaky", "Last"],
      [failure, failure],
    ],
  );
  const subscription = { kind: { case: "name", value: "jobs" } } as const;
  const [parked] = (await store.raw.subscriptions.listParked({ subscription })).events;
  assert.deepEqual([parked?.eventType, parked?.reason], ["Bad", "no address"]);
  await assert.rejects(
    store.consume("absent", () => undefined),
    NotFoundError,
  );

  const selectors: [Selector, string][] = [
    [{ tags: ["Bad"] }, "Bad"],
    [{ streamPattern: "jo*" }, "Fine,Flaky,Bad,Last"],
    [{ expression: "event.data.job == 'Last'" }, "Last"],
  ];
  for (const [selector, expected] of selectors) {
    await store.createSubscription(expected, selector, { onLack: () => undefined });
    done.clear();
    await store.consume(expected, ({ type }) => done.add(type), { untilCaughtUp: true });
    assert.equal([...done].join(), expected);
  }
}

async function stopsConsuming(store: Client) {
  await store.createSubscription("work", { eventType: "Work" }, { from: "end" });
  await store.appendMany(range(9).map((n) => ({ stream: `work-${n}`, events: [{ type: "Work" }], expect: "any" })));
  const stop = new AbortController();
  const handled: string[] = [];
  // No handler ends before the third has begun.
  const stopped = new Promise((resolve) => stop.signal.addEventListener("abort", resolve));
  await store.consume("work", ({ stream }) => (handled.push(stream) === 3 ? stop.abort() : stopped), {
    signal: stop.signal,
    concurrency: 3,
  });
  assert.equal(handled.length, 3);
  await store.consume("work", ({ stream }) => handled.push(stream), { untilCaughtUp: true });
  assert.equal(new Set(handled).size, 9);
}

async function callsRawStubs(store: Client) {
  const requests = range(50).map(() => ({
    append: { appends: [{ streamId: "raw", events: [{ eventType: "Raw" }] }] },
    timeoutMs: 60_000,
  }));
  const outcomes = [];
  for await (const { outcome } of store.raw.streams.appendBatch(requests)) outcomes.push(outcome.case);
  assert.deepEqual(
    outcomes,
    requests.map(() => "appended"),
  );
  assert.equal((await store.raw.streams.getStream({ streamId: "raw" })).stream?.lastVersion, 49n);
  await assert.rejects(store.raw.streams.read({ streamId: "absent" }).next(), NotFoundError);
  assert.ok("schemas" in store.raw && !("peer" in store.raw));
}
