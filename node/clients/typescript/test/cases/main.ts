// The client against `service-cases.json`, which explains the steps.

import { tracer } from "./tracing.js";

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test, type TestContext } from "node:test";
import { setTimeout } from "node:timers/promises";
import {
  connect,
  IncompleteHistoryError,
  InvalidArgumentError,
  RawJson,
  ReckonError,
  type BatchHandler,
  type Client,
  type Lack,
  type NewEvent,
} from "../../src/index.js";
import { makeEvent, startNode } from "../../src/testing/index.js";
import { BLANK_STATES, Colour, CONVERSIONS, encoder, HANDLERS, UUID, VALUES } from "./samples.js";
import { checkHistory, KINDS, registerSchema } from "./snapshot-property.js";

const shared = JSON.parse(readFileSync("../service-cases.json", "utf8")) as {
  warnings: Record<string, string>;
  cases: { name: string; steps: string[] }[];
};

test("client passes the shared cases", { timeout: 240_000 }, async (t) => {
  const { url, store } = await start(t, "false");
  await checkCases(t, store, "case");
  assert.equal(await countItems(url), 0);
});

test("client passes the shared cases multiplexed", { timeout: 240_000 }, async (t) => {
  const { url, store } = await start(t, "true");
  // These reads keep the client busy, also during the slow cases.
  let reads = 0;
  const background = setInterval(() => {
    reads++;
    void inSpan(() => assert.rejects(store.read("absent").toArray()));
  }, 10);
  await checkCases(t, store, "item").finally(() => clearInterval(background));
  assert.ok((await countItems(url)) > reads + 100);
});

async function start(t: TestContext, multiplex: string) {
  const node = await startNode();
  const store = connect(`${node.url}?timeout=1m&multiplex=${multiplex}`, { encoder });
  t.after(() => store.close());
  t.after(node.stop);
  return { url: node.url, store };
}

/** The number of requests that the node has executed in multiplexed calls. */
async function countItems(url: string): Promise<number> {
  const metrics = await fetch(`http://127.0.0.1:${Number(new URL(url).port) + 2}/metrics`);
  return Number(/items_total\{outcome="executed".* (\d+)/.exec(await metrics.text())?.[1]);
}

/** Under a tracer, only a request within a span is multiplexed. */
function inSpan<T>(work: () => Promise<T>): Promise<T> {
  return tracer.startActiveSpan("step", (span) => work().finally(() => span.end()));
}

/** Each run needs a new prefix, because a process does not repeat its warnings about a stream. */
async function checkCases(t: TestContext, store: Client, prefix: string): Promise<void> {
  const warnings = new Set<string>();
  t.mock.method(process, "emitWarning", (text: string) =>
    warnings.add(`!${Object.entries(shared.warnings).find(([, pattern]) => text.match(pattern))?.[0] ?? text}`),
  );
  for (const [index, { name, steps }] of shared.cases.entries())
    await t.test(name, async () => {
      const verbs = defineSteps(store, `${prefix}-${index}`);
      for (const step of steps) {
        const [given = "", expected = ""] = step.split(/ > ?/);
        const [verb = "", ...words] = given.split(" ");
        warnings.clear();
        const result = await inSpan(() => find(verbs, verb)(...words)).catch(nameRefusal);
        const pattern = expected.replace(/[.+?^${}()|[\]\\]/g, "\\$&").replaceAll("*", ".*");
        const actual = [result ?? [], ...warnings].flat().map(String).join(" ");
        assert.match(actual, new RegExp(`^${pattern}$`, "s"), `${step}, but got: ${actual}`);
      }
    });
  await t.test("snapshots never change a generated decision", async () => {
    for (let seed = 0; seed < 2 * KINDS.length; seed++)
      assert.ok((await checkHistory(store, seed)) > 0 || seed % KINDS.length >= 3, `seed ${seed} has used no snapshot`);
  });
}

function find<T>(known: Record<string, T>, word: string): T {
  assert.ok(word in known, `${word} is unknown`);
  return known[word] as T;
}

function nameRefusal(error: unknown): string {
  if (!(error instanceof ReckonError)) throw error;
  return error.reason ?? (error instanceof InvalidArgumentError ? "INVALID_FIELD" : error.message);
}

function nameLack(lack: Lack): string {
  return lack.kind === "removed" ? `removed@${lack.firstVersion}` : lack.kind;
}

function parseSettings(words: string[]): Record<string, number | boolean> {
  const pairs = words.map((word) => word.split("="));
  return Object.fromEntries(pairs.map(([key = "", value = ""]) => [key, JSON.parse(value) as number | boolean]));
}

function defineSteps(store: Client, name: string): Record<string, (...words: string[]) => Promise<unknown>> {
  const roundTrip = async (event: Partial<NewEvent>) => {
    await store.append(name, [{ type: name, ...event }], { expect: "any" });
    return (await store.read(name).toArray()).at(-1)?.raw ?? assert.fail();
  };
  const decide = async (value: string, every?: string, restore?: (saved: unknown) => unknown, options = {}) => {
    const expected = [find(VALUES, value)];
    let folded = 0;
    const { state, doubt } = await store.decide<unknown>(name, {
      initial: () => [],
      evolve: () => (folded++, expected),
      decide: () => [],
      snapshot: { restore },
      snapshotEvery: every ? Number(every) : undefined,
      allowRemoved: true,
      ...options,
    });
    assert.deepEqual(state, expected);
    return doubt ? `${folded} doubt` : folded;
  };
  const parked = async () => {
    const { events } = await store.raw.subscriptions.listParked({
      subscription: { kind: { case: "name", value: name } },
    });
    return events.map(({ version, reason }) => `${version} ${reason}`);
  };
  const hanging = () => new Promise(() => undefined);
  const consume = async (handler: string, extendForMs?: string, inBatches = false) => {
    const act = find<() => unknown>({ ...HANDLERS, hanging, tuning: hanging }, handler);
    const handled: string[] = [];
    const handle: BatchHandler = async (events, deliveries) => {
      if (handler === "tuning" && events[0]?.version === 0n)
        await store.updateSubscription(name, { ackTimeoutMs: 300 });
      const applies = events.some(
        ({ version }, index) => version === 1n && (deliveries[index]?.attempt === 1 || act === hanging),
      );
      return (applies && (await act())) || handled.push(events.map(({ version }) => version).join("+"));
    };
    const options = { ...conversion, untilCaughtUp: true, extendForMs: extendForMs ? Number(extendForMs) : undefined };
    if (inBatches) await store.consumeBatches(name, handle, options);
    else await store.consume(name, (event, delivery) => handle([event], [delivery]), options);
    return handled;
  };
  const conversion = { upcast: true, acceptUnconverted: false };
  let checkpoint: string | undefined;
  const keyIds = new Set<string | undefined>();
  const changes = async (source: Client, acceptIncomplete = false) => {
    const words = [];
    for await (const batch of source.changes(name, { checkpoint, ...conversion, acceptIncomplete })) {
      for (const change of batch.changes)
        if (change.kind === "event") {
          keyIds.add(change.event.keyId);
          words.push(change.event.version);
        } else if (change.kind === "removal" && change.stream === name)
          words.push(`${change.deleted ? "deleted" : "truncated"}@${change.firstVersion}`);
        else if (change.kind === "erasure" && keyIds.has(change.keyId)) words.push("erased");
      checkpoint = batch.checkpoint;
      if (batch.caughtUp) return words;
    }
  };
  const times: Record<string, Date> = { past: new Date("1960-01-01Z"), future: new Date(8.64e15) };
  const range = async (scope: string, ...words: string[]) => {
    const given = Object.fromEntries(words.map((word) => word.split("="))) as Record<string, string | undefined>;
    const items: unknown[] = [];
    const options = {
      backward: "backward" in given,
      since: given.since ? find(times, given.since) : undefined,
      until: given.until ? find(times, given.until) : undefined,
      from: given.from ? Number(given.from) : undefined,
      limit: given.limit ? Number(given.limit) : undefined,
      onLack: (lack: Lack) => items.push(nameLack(lack)),
    };
    const events = scope === "all" ? store.readAll({ types: [name] }, options) : store.read(name, options);
    for await (const { version } of events) items.push(version);
    return items;
  };
  const silently = (call: Promise<unknown>) => call.then(() => undefined);
  return {
    append: async (count) =>
      (await store.append(name, Array<NewEvent>(Number(count)).fill({ type: name, data: {} }), { expect: "any" }))
        .version,
    store: async (value) => Buffer.from((await roundTrip({ data: find(VALUES, value) })).data).toString(),
    construct: (value) => {
      const { stream, version, data } = makeEvent({ type: "T", data: find(VALUES, value) }, { version: 7 });
      return Promise.resolve([stream, version, JSON.stringify(data)]);
    },
    ids: () => roundTrip({ correlationId: UUID, tags: [Colour.Red] }).then((it) => [it.correlationId, ...it.tags]),
    trace: () =>
      tracer.startActiveSpan("request", async (span) =>
        (await roundTrip({})).traceparent.includes(span.spanContext().traceId),
      ),
    read: async () => (await store.read(name, conversion).toArray()).map(({ version }) => version),
    tick: async (count) => {
      for (let number = 0; number < Number(count); number++) {
        await setTimeout(3);
        times[number] = (await store.append(name, [{ type: name }], { expect: "any" })).storedAt;
      }
    },
    range,
    "version-at": async (time) => {
      const lacks: Lack[] = [];
      const version = await store.versionAt(name, find(times, time), { onLack: (lack) => lacks.push(lack) });
      if (lacks.length === 0) return version ?? "none";
      await assert.rejects(store.versionAt(name, find(times, time)), IncompleteHistoryError);
      return lacks.map(nameLack);
    },
    occurred: async (word) => {
      await roundTrip({ occurredAt: word === "none" ? undefined : new Date(Number(word) / 1000) });
      const [event] = await store.read(name, { backward: true }).toArray();
      return event?.occurredAt ? event.occurredAt.getTime() * 1000 : "none";
    },
    follow: async () => {
      const versions = [];
      for await (const it of store.follow({ stream: name, ...conversion, untilCaughtUp: true }))
        versions.push(it.version);
      return versions;
    },
    first: async () => {
      for await (const { version } of store.follow({ stream: name })) return version;
    },
    changes: (mode) => changes(store, mode === "incomplete"),
    "foreign-checkpoint": async () => {
      const node = await startNode();
      const other = connect(`${node.url}?timeout=1m`);
      try {
        await other.createSubscription(name, { stream: name });
        await other.append(name, [{ type: name }], { expect: "any" });
        await changes(other);
      } finally {
        other.close();
        await node.stop();
      }
    },
    version: async () => (await store.streamVersion(name)) ?? "none",
    delete: (version) => silently(store.deleteStream(name, { expect: Number(version) })),
    truncate: (before) => silently(store.truncateStream(name, Number(before))),
    encrypt: () => silently(store.raw.keys.encrypt({ rule: { streams: { case: "streamId", value: name } } })),
    erase: async (target) =>
      (await store[find({ stream: "eraseStream", key: "eraseKey" } as const, target)](name)).changed,
    accept: () => {
      conversion.acceptUnconverted = true;
      return silently(Promise.resolve());
    },
    "erase-uncovered": async () => (await store.eraseStream(name, { acceptUncovered: true })).readableEvents,
    "break-upcast": () => {
      const upcasts = [{ fromVersion: 1, transform: '{"data": event.data.missing}' }];
      return silently(store.raw.schemas.register({ eventType: name, version: 2, definition: { upcasts } }));
    },
    save: (value) =>
      store.saveSnapshot(name, 1, value in BLANK_STATES ? find(BLANK_STATES, value) : [find(VALUES, value)], {
        acceptIncomplete: true,
      }),
    "save-raw": (value) => store.saveSnapshot(name, 1, new RawJson(JSON.stringify([find(VALUES, value)]))),
    decide: (value, every) => decide(value, every),
    upcast: (value, every) => decide(value, every, undefined, conversion),
    strict: (value, every) =>
      decide(value, every, undefined, { upcast: true, allowRemoved: false }).catch((error: unknown) =>
        error instanceof IncompleteHistoryError ? "incomplete" : error,
      ),
    schema: (version, value) => registerSchema(store, name, Number(version), value),
    "other-schema": () => registerSchema(store, `${name}-other`, 2, "1"),
    "delete-schema": () => silently(store.raw.schemas.unregister({ eventType: name })),
    "foreign-snapshot": (value, ...metadata) => {
      const data = Buffer.from(JSON.stringify([find(VALUES, value)]));
      return silently(
        store.raw.snapshots.save({ streamId: name, version: 1n, data, metadata: Buffer.from(metadata.join()) }),
      );
    },
    restore: (value, every) => {
      const convert = find(CONVERSIONS, value);
      return decide(value, every, (saved) => (saved as never[]).map(convert));
    },
    create: async (...words) => {
      const options = words[0] === "incomplete" ? { acceptIncomplete: true } : parseSettings(words);
      return (await store.createSubscription(name, { stream: name }, options)).created;
    },
    update: async (...words) => {
      const { subscription } = await store.updateSubscription(name, parseSettings(words));
      return [subscription?.definition?.ackTimeoutMs, subscription?.definition?.maxRetries];
    },
    reset: (to, mode) =>
      store.resetSubscription(name, to === "start" ? to : Number(to), { acceptIncomplete: mode === "incomplete" }),
    replay: (none) => store.replayParked(name, { positions: none ? [] : undefined }),
    parked,
    consume: (handler, extendForMs) => consume(handler, extendForMs),
    batches: (handler, extendForMs) => consume(handler, extendForMs, true),
  };
}
