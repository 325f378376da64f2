// An order service with the Node client. `../../clients.rs` runs it.
import assert from "node:assert/strict";
import { once } from "node:events";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";

import kurrent from "@kurrent/kurrentdb-client";

const { NO_STREAM, START } = kurrent;
const connect = () => kurrent.KurrentDBClient.connectionString(process.argv[2]);
const client = connect();
const placed = (n) => kurrent.jsonEvent({ type: "Placed", data: { n }, metadata: { $correlationId: "c-1" } });
const ids = (events) => events.map((it) => it.event?.id ?? it.id);

async function take(events, count = Infinity) {
  const taken = [];
  for await (const event of events) {
    if (taken.push(event) === count) break;
  }
  return taken;
}

async function withRetries(call) {
  for (let attempt = 0; attempt < 100; attempt++) {
    try {
      return await call();
    } catch (error) {
      if (error instanceof kurrent.WrongExpectedVersionError) throw error;
      await sleep(200);
    }
  }
  return call();
}

// The first append opens the call. After it, the client sends appends in order without waiting for their answers.
const events = [0, 1, 2].map(placed);
const append = (n) => client.appendToStream("order-1", events[n], { streamState: n ? BigInt(n - 1) : NO_STREAM });
const appended = await Promise.all([await append(0), append(1), append(2)]);
assert.deepEqual(appended.map((it) => it.nextExpectedRevision), [0n, 1n, 2n]);
await assert.rejects(client.appendToStream("order-1", placed(3), { streamState: 0n }), { actualState: 2n });
assert.deepEqual(ids(await take(client.readStream("order-1"))), ids(events));
assert.deepEqual(ids(await take(client.readStream("$ce-order", { resolveLinkTos: true }))), ids(events));
await assert.rejects(take(client.readStream("order-none")), kurrent.StreamNotFoundError);
const filter = kurrent.streamNameFilter({ prefixes: ["order-"] });
const subscription = client.subscribeToAll({ fromPosition: appended[0].position, filter });
assert.deepEqual(ids(await take(subscription, 2)), ids(events.slice(1)));

if (process.argv[2].includes("@")) {
  await assert.rejects(client.appendToStream("cart-1", placed(0)), kurrent.AccessDeniedError);
  await assert.rejects(take(client.subscribeToAll(), 1), kurrent.AccessDeniedError);
} else {
  assert.deepEqual(ids(await take(client.readAll())).slice(1), ids(events));
}
const large = kurrent.binaryEvent({ type: "Scanned", data: new Uint8Array(2 << 20) });
await assert.rejects(client.appendToStream("order-1", large), kurrent.MaxAppendSizeExceededError);

const both = (expectedState) =>
  ["order-2", "order-3"].map((streamName) => ({ streamName, expectedState, events: [placed(0), placed(1)] }));
await client.multiStreamAppend(both(NO_STREAM));
await assert.rejects(client.multiStreamAppend(both(0n)), { actualState: 1n });
await client.setStreamMetadata("order-2", { maxCount: 1 });
assert.deepEqual((await take(client.readStream("order-2"))).map((it) => it.event.revision), [1n]);
await client.deleteStream("order-2");
await assert.rejects(take(client.readStream("order-2")), kurrent.StreamNotFoundError);
await client.tombstoneStream("order-3");
await assert.rejects(client.appendToStream("order-3", placed(2)), kurrent.StreamDeletedError);

const settings = kurrent.persistentSubscriptionToStreamSettingsFromDefaults({ startFrom: START, resolveLinkTos: true });
const create = () => client.createPersistentSubscriptionToStream("$ce-order", "mail", settings);
await create();
await assert.rejects(create(), kurrent.PersistentSubscriptionExistsError);

process.stdout.write("kill the leader\n");
await once(process.stdin, "data");
for (let streamState = 2n; streamState < 22n; streamState++) {
  events.push(placed(Number(streamState)));
  await withRetries(() => client.appendToStream("order-1", events.at(-1), { streamState }));
}
// Reads use the Rust client, which keeps the address of a killed node.
assert.deepEqual(ids(await withRetries(() => take(connect().readStream("order-1")))), ids(events));
const missing = new Set(ids(events));
await withRetries(async () => {
  const consumer = client.subscribeToPersistentSubscriptionToStream("$ce-order", "mail");
  for await (const delivery of consumer) {
    if (delivery.retryCount === 0) {
      await consumer.nack("retry", "first attempt", delivery);
    } else {
      await consumer.ack(delivery);
      if (missing.delete(delivery.event.id) && missing.size === 0) break;
    }
  }
});
assert.equal(missing.size, 0);
const [info] = await client.listPersistentSubscriptionsToStream("$ce-order");
assert.deepEqual([info.groupName, info.settings.resolveLinkTos], ["mail", true]);
await client.deletePersistentSubscriptionToStream("$ce-order", "mail");
process.exit(0);
