import assert from "node:assert/strict";
import { test } from "node:test";
import { runInNewContext } from "node:vm";
import { v1 } from "../src/index.js";
import { MismatchError, ReadRevisions } from "../src/revisions.js";
import { decryptWith } from "../src/salt.js";
import { encodeRecord, SnapshotRecord } from "../src/snapshot-record.js";
import { digestState, findChange } from "../src/state.js";
import { BROKEN, scripted } from "./scripted.js";

class Box {
  readonly #content: unknown;
  constructor(content: unknown) {
    this.#content = content;
  }
  open() {
    return this.#content;
  }
}

test("state equals only its copy", () => {
  const create = () => [
    ...[undefined, null, 0, -0, NaN, 0n, "0", {}, { a: undefined }, { a: 1, b: 1 }, { b: 1, a: 1 }],
    ...[[undefined], Array<unknown>(1), [[], []], Array<unknown>(2).fill([]), Object.create(null) as unknown],
    ...[new Set([1, 2]), new Set([2, 1]), new Map([[1, 2]]), /a/, /a/g, new Date(0), new Date(1)],
    ...[Uint8Array.of(1), Uint8Array.of(2), new URL("a:b"), new URL("a:c")],
  ];
  for (const wrap of [(value: unknown) => value, (value: unknown) => new Box(value)])
    for (const [row, one] of create().entries())
      for (const [column, other] of create().entries())
        assert.equal(findChange(wrap(one), wrap(other)) === undefined, row === column, `${row} and ${column}`);
});

test("unreadable content is never equal", () => {
  assert.match(findChange(new WeakMap(), new WeakMap()) ?? "", /cannot be read/);
});

test("plain state of another realm is equal", () => {
  assert.equal(findChange(runInNewContext("({ a: [1] })"), { a: [1] }), undefined);
});

function encode(state: unknown) {
  return { contentType: "", ...encodeRecord(state, Buffer.from(JSON.stringify(state)), new Map()) };
}

test("stored metadata stays valid", () => {
  assert.deepEqual(digestState([new Date(1)], Buffer.from("1 ")), {
    root: "635cd420d5c13588",
    classes: "79b61ff5d73efea3",
    values: "9596a4146cb7d8cf",
  });
  assert.deepEqual(decryptWith(Buffer.from("1 "), "JSvizD/JHURP9dk="), [1]);
});

test("metadata confirms no guessed state", () => {
  const state = { pin: new Box(1234), ada: undefined };
  const listValues = () =>
    Buffer.from(encode(state).metadata)
      .toString()
      .match(/:"[^"]+"/g) ?? [];
  // Only the name of the language repeats.
  assert.equal(new Set([...listValues(), ...listValues()]).size, 9);
});

test("plain state gets no salt", () => {
  assert.deepEqual(encode([1]).data, Buffer.from("[1]"));
});

test("undefined properties return to their places", async () => {
  const state = { a: undefined, b: [{}, { 2: undefined, c: null, ["__proto__"]: undefined, d: { e: undefined } }] };
  assert.equal(findChange(state, await new SnapshotRecord(encode(state)).restore()), undefined);
});

test("record covers no converted state", () => {
  const record = new SnapshotRecord(encode([1]));
  assert.ok(record.covers([1]));
  assert.ok(!record.covers(new Set([1])));
});

test("renamed inner class is only a doubt", () => {
  class Renamed extends Box {}
  const record = new SnapshotRecord(encode([new Box(1)]));
  assert.ok(record.compare([new Renamed(1)], false));
  assert.throws(() => record.compare([new Renamed(2)], false), MismatchError);
});

test("node without revisions confirms no snapshot", () => {
  assert.match(new ReadRevisions(true, new Map([["T", ""]])).compare(0n) ?? "", /do not report/);
});

test("upcast changed during a fold repeats it", async (t) => {
  const answer = (revision: string, ...versions: bigint[]) => {
    const events = versions.map((version) => ({ version, data: Buffer.from(revision) }));
    return [
      { message: { case: "header" as const, value: { lastVersion: 1n } } },
      { message: { case: "events" as const, value: { events, upcastRevisions: [{ revision }] } } },
    ];
  };
  const { store } = await scripted(t, v1.Streams.method.read, [
    { answers: answer("1", 0n), error: BROKEN },
    { answers: answer("2", 1n) },
    { answers: answer("2", 0n, 1n) },
  ]);
  const { state } = await store.decide<unknown[]>("s", {
    upcast: true,
    initial: () => [],
    evolve: (all, { data }) => [...all, data],
    decide: () => [],
  });
  assert.deepEqual(state, [2, 2]);
});

test("lossy save deletes no other snapshot", async (t) => {
  const { store, requests } = await scripted(t, v1.Snapshots.method.save, [{ answers: [{}] }]);
  // The node lacks the calls of a decision, but the client remembers its conversion.
  const decision = { snapshot: { schemaVersion: 1 }, initial: () => [], evolve: () => [], decide: () => [] };
  await assert.rejects(store.decide("s", decision));
  await store.saveSnapshot("s", 1, [1], { keep: 1 });
  await assert.rejects(store.saveSnapshot("s", 1, [new Date(0)]), /cannot replace its events/);
  await store.saveSnapshot("s", 1, [new Date(0)], { keep: 1, acceptIncomplete: true });
  const kept = requests.map(({ keep }) => keep);
  assert.deepEqual(kept, [1, undefined]);
});
