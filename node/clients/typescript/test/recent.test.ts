import assert from "node:assert/strict";
import { test } from "node:test";
import { REMEMBERED_EXCESS_FACTOR, VERIFIED_SNAPSHOTS_REMEMBERED as KEPT } from "../src/limits.js";
import { RecentFolds } from "../src/recent.js";

test("a client remembers its latest entries, and few more", () => {
  const { verified } = new RecentFolds();
  for (let count = 1; count <= 3 * KEPT; count++) {
    verified.set(String(count), true);
    assert.ok(verified.has(String(Math.max(count - KEPT + 1, 1))));
    assert.ok(verified.size <= KEPT * REMEMBERED_EXCESS_FACTOR);
  }
});

test("the latest decision tells whether a state is incomplete", () => {
  const recent = new RecentFolds();
  for (const isWhole of [true, false, true]) {
    recent.setWhole("orders-1", 7n, isWhole);
    assert.equal(recent.isIncomplete("orders-1", 7n), !isWhole);
  }
});
