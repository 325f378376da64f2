// The scripted node has no method Report, so each report fails.

import assert from "node:assert/strict";
import { test } from "node:test";
import { status } from "@grpc/grpc-js";
import { HistoryChangedError, IncompleteHistoryError, v1 } from "../src/index.js";
import { BROKEN, refusal, scripted } from "./scripted.js";

test("broken call discards the unfinished batch", async (t) => {
  const part = (value: string) => ({ changes: [{ kind: { case: "erasedKeyId" as const, value } }] });
  const begun = [{ checkpoint: "a" }, part("1")];
  const { store, requests } = await scripted(t, v1.Changes.method.follow, [
    { answers: begun, error: BROKEN },
    { answers: [...begun, {}, { ...part("2"), checkpoint: "b" }, { changes: [{}], checkpoint: "c" }] },
  ]);
  const batches: unknown[] = [];
  await assert.rejects(async () => {
    for await (const { checkpoint, changes } of store.changes("s"))
      batches.push([checkpoint, ...changes.map((it) => it.kind === "erasure" && it.keyId)]);
  }, /unknown kind/);
  assert.deepEqual(batches, [["a"], ["a"], ["b", "1", "2"]]);
  assert.equal(requests[1]?.checkpoint, "a");
});

test("erasure is saved before caught up", async (t) => {
  const changes = [{ kind: { case: "erasedKeyId" as const, value: "1" } }];
  const answers = [{ changes, checkpoint: "a", caughtUp: true }];
  const { store, requests } = await scripted(t, v1.Changes.method.follow, [{ answers }]);
  const sizes: number[] = [];
  for await (const batch of store.changes("s", { keepRemoved: true })) {
    sizes.push(batch.changes.length);
    if (batch.caughtUp) break;
  }
  assert.deepEqual(sizes, [1, 0]);
  assert.equal(requests[0]?.keepRemoved, true);
});

test("only later events wait for their report", async (t) => {
  const event = { kind: { case: "event" as const, value: {} } };
  const removal = { kind: { case: "removal" as const, value: {} } };
  const answers = [event, event, removal].map((it, n) => ({ changes: [it], checkpoint: String(n), caughtUp: true }));
  const { store } = await scripted(t, v1.Changes.method.follow, [{ answers }]);
  const sizes: number[] = [];
  for await (const batch of store.changes("s")) {
    sizes.push(batch.changes.length);
    if (batch.caughtUp && batch.checkpoint === "2") break;
  }
  assert.deepEqual(sizes, [1, 0, 1, 1, 0]);
});

test("refusals of changes name their cause", async (t) => {
  const { store } = await scripted(t, v1.Changes.method.follow, [
    { error: { code: status.UNIMPLEMENTED } },
    { error: refusal(status.DATA_LOSS, "HISTORY_CHANGED") },
    { error: refusal(status.FAILED_PRECONDITION, "EVENTS_MISSING") },
  ]);
  for (const expected of [/0\.2\.4/, HistoryChangedError, IncompleteHistoryError])
    await assert.rejects(store.changes("s").next(), expected);
});
