import assert from "node:assert/strict";
import { test } from "node:test";
import { v1, type Client, type ReadOptions } from "../src/index.js";
import { BROKEN, scripted } from "./scripted.js";

const { read } = v1.Streams.method;
const EARLY = new Date(1000);
const LATE = new Date(2000);
const message = <const C, V>(name: C, value: V) => ({ message: { case: name, value } });
const batch = (...versions: bigint[]) => message("events", { events: versions.map((version) => ({ version })) });
const HEADER = message("header", { lastVersion: 9n });
const GROWN = message("header", { lastVersion: 12n });
const TRUNCATED = message("header", { firstVersion: 7n, lastVersion: 9n, removed: { firstVersion: 7n } });

type Answer = ReturnType<typeof batch> | typeof HEADER;
const ended = (...answers: Answer[]) => ({ answers });
const broken = (...answers: Answer[]) => ({ answers, error: BROKEN });

async function describe(store: Client, options: ReadOptions): Promise<string> {
  const items: unknown[] = [];
  for await (const { version } of store.read("s", { ...options, onLack: () => items.push("lack") }))
    items.push(version);
  return items.join(" ");
}

test("read by time tells bounds from removals", async (t) => {
  for (const [backward, calls, expected, starts] of [
    [false, [ended(HEADER, batch(3n, 4n)), ended(HEADER)], "3 4", [5n]],
    [false, [ended(HEADER, batch(8n, 9n))], "8 9", []],
    [false, [ended(HEADER, batch())], "", []],
    [false, [broken(HEADER, batch(3n)), ended(GROWN, batch(4n)), ended(GROWN)], "3 4", [4n, 5n]],
    [false, [ended(HEADER, batch(3n)), ended(TRUNCATED)], "3 lack", [4n]],
    [false, [ended(HEADER, batch(3n), batch(7n)), ended(HEADER)], "3 lack 7", [8n]],
    [false, [broken(HEADER), ended(TRUNCATED)], "lack", [0n]],
    [true, [ended(HEADER, batch(4n, 3n)), ended(HEADER)], "4 3", [2n]],
    [true, [ended(HEADER, batch(8n, 7n)), ended(TRUNCATED)], "8 7 lack", [6n]],
    [true, [broken(HEADER), ended(GROWN, batch(1n, 0n))], "1 0", [9n]],
  ] as const) {
    const { store, requests } = await scripted(t, read, [...calls]);
    assert.equal(await describe(store, { since: EARLY, until: LATE, backward }), expected);
    assert.deepEqual(
      requests.slice(1).map((it) => it.startFrom?.kind.value),
      starts,
    );
    for (const { sinceUs, untilUs } of requests) assert.deepEqual([sinceUs, untilUs], [1_000_000n, 2_000_999n]);
  }
});

test("resumed backward read keeps the earlier time", async (t) => {
  for (const [from, until, untilUs] of [
    [EARLY, LATE, 1_000_000n],
    [LATE, EARLY, 1_000_999n],
  ] as const) {
    const { store, requests } = await scripted(t, read, [broken(HEADER), ended(GROWN, batch(4n))]);
    assert.equal(await describe(store, { from, until, backward: true, limit: 1 }), "4");
    assert.deepEqual([requests[1]?.startFrom?.kind.value, requests[1]?.untilUs], [9n, untilUs]);
  }
});

test("times before 1970 neither overflow nor round up", async (t) => {
  const events = message("events", { events: [{ occurredAtUs: -1n }] });
  const { store, requests } = await scripted(t, read, [{ answers: [message("header", {}), events] }]);
  const [event] = await store.read("s", { from: new Date(-1) }).toArray();
  assert.equal(requests[0]?.startFrom?.kind.value, 0n);
  assert.equal(event?.occurredAt?.toISOString(), "1969-12-31T23:59:59.999Z");
});

test("invalid time is refused", async (t) => {
  const { store, requests } = await scripted(t, read, []);
  assert.throws(() => store.read("s", { since: new Date(NaN) }), /since .* a valid Date/);
  assert.throws(() => store.readAll({}, { until: "2020" as never }), /until .* a valid Date/);
  assert.throws(() => store.read("s", { since: LATE, until: EARLY }), /at most until/);
  await assert.rejects(store.versionAt("s", 0 as never), /time .* a valid Date/);
  assert.equal(requests.length, 0);
});
