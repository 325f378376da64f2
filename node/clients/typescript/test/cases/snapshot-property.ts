// Generated states, histories and upcasts: a decision is the same with and without snapshots.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { inspect } from "node:util";
import type { Client, StreamDecider } from "../../src/index.js";

const STEPS = 14;

class Account {
  readonly #shown: number;
  readonly #omitted: number;
  constructor(shown: number, omitted = 0) {
    this.#shown = shown;
    this.#omitted = omitted;
  }
  toJSON() {
    return this.#shown;
  }
  [inspect.custom]() {
    return `${this.#shown} ${this.#omitted}`;
  }
}

/** The first three kinds are restored. */
export const KINDS: [generate: (n: number) => unknown, convert?: (saved: never) => unknown][] = [
  [(n) => n],
  [(n) => new Date(n), (saved: string) => new Date(saved)],
  [(n) => new Account(n), (saved: number) => new Account(saved)],
  [(n) => new Account(n, n), (saved: number) => new Account(saved)],
  [(n) => ({ [n]: undefined })],
  [() => -0],
  [(n) => BigInt(n)],
  [(n) => Array<unknown>(2).fill({ count: n })],
  [(n) => ({ b: n, a: new Date(n) }), ({ a, b }: { a: string; b: number }) => ({ a: new Date(a), b })],
  [(n) => Object.create(n % 2 ? null : Object.prototype, { n: { value: n, enumerable: n % 2 > 0 } }) as unknown],
];

type State = [value: unknown, rest: unknown][];
type Random = (below: number) => number;

export async function registerSchema(store: Client, eventType: string, version: number, value: string): Promise<void> {
  const transform = `{"data": {"n": ${value}}}`;
  const upcasts = Array.from({ length: version - 1 }, (_, index) => ({ fromVersion: index + 1, transform }));
  await store.raw.schemas.register({ eventType, version, definition: { upcasts } });
}

/** Returns the number of events that snapshots have replaced. */
export async function checkHistory(store: Client, seed: number): Promise<number> {
  const random = seedRandom(seed);
  const [generate, convert = (saved: unknown) => saved] = KINDS[seed % KINDS.length] ?? assert.fail();
  const stream = `seed-${seed}`;
  const versions: Record<string, number> = {};
  const restore = (saved: unknown): State => (saved as State).map(([value, rest]) => [convert(value as never), rest]);
  const snapshot = { schemaVersion: 1, restore };
  let folded = 0;
  const decider: StreamDecider<State> = {
    upcast: true,
    initial: () => [],
    evolve: (state, { data }) => {
      folded++;
      const n = (data as { n: number }).n + snapshot.schemaVersion;
      for (const [value] of state) if (Array.isArray(value)) (value[0] as { count: number }).count++;
      return [...state, [generate(n), generateJson(seedRandom(n))]];
    },
    decide: () => [],
  };
  const show = (value: unknown) => inspect(value, { depth: null, showHidden: true });
  let replaced = 0;
  for (let step = 0; step < STEPS; step++) {
    const type = `${stream}-${random(2)}`;
    const action = step ? random(10) : 9;
    if (action < 2) {
      versions[type] = (versions[type] ?? 1) + 1;
      await registerSchema(store, type, versions[type], `event.data.n + ${1 + random(8)}`);
    } else if (action === 2) {
      versions[type] = 1;
      await store.raw.schemas.unregister({ eventType: type });
    } else if (action === 3) decider.upcast = !decider.upcast;
    else if (action === 4) snapshot.schemaVersion++;
    else await store.append(stream, [{ type, data: { n: random(99) } }], { expect: "any" });
    const expected = await store.decide(stream, decider);
    const snapshotEvery = random(3) || undefined;
    folded = 0;
    const actual = await store.decide(stream, { ...decider, snapshot, snapshotEvery });
    assert.equal(show(actual), show(expected), `seed ${seed}, step ${step}`);
    replaced += expected.state.length - folded;
    if (!snapshotEvery)
      await store.saveSnapshot(stream, actual.state.length - 1, actual.state, {
        acceptIncomplete: true,
        schemaVersion: snapshot.schemaVersion,
      });
  }
  return replaced;
}

function seedRandom(seed: number): Random {
  let calls = 0;
  return (below) => createHash("sha256").update(`${seed} ${calls++}`).digest().readUInt32BE() % below;
}

function generateJson(random: Random, depth = 2): unknown {
  if (depth === 0 || random(3) === 0) return [null, true, 1.5, 2 ** 70, 2n ** 70n, "", "é"][random(7)];
  const items = Array.from({ length: random(4) }, () => generateJson(random, depth - 1));
  return random(2) ? items : Object.fromEntries(items.map((item) => ["abc1".charAt(random(4)), item]));
}
