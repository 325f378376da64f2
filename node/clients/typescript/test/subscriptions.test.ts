import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { create, toBinary } from "@bufbuild/protobuf";
import { status, type sendUnaryData } from "@grpc/grpc-js";
import { v1, type Handler } from "../src/index.js";
import { CANCELLATION_GRACE_MS } from "../src/limits.js";
import { refusal, scripted } from "./scripted.js";

const { consume, get, update } = v1.Subscriptions.method;

test("update keeps a concurrent change, and reports 0", async (t) => {
  const { store, server, requests } = await scripted(t, update, [
    { error: refusal(status.ABORTED, "SUBSCRIPTION_CHANGED") },
    { answers: [{ subscription: { definition: { poolSize: 1, maxRetries: 0 } } }] },
  ]);
  const serve = (_: unknown, answer: sendUnaryData<Uint8Array>) => {
    const subscription = { revision: BigInt(requests.length + 1), definition: { holdKey: requests.length > 0 } };
    answer(null, toBinary(get.output, create(get.output, { subscription })));
  };
  const copy = (bytes: Uint8Array) => Buffer.from(bytes);
  server.register("/reckon.v1.Subscriptions/Get", serve, copy, copy, "unary");
  const warnings: string[] = [];
  t.mock.method(process, "emitWarning", (text: string) => warnings.push(text));
  await store.updateSubscription("s", { poolSize: 0, maxRetries: 0 });
  const sent = requests.flatMap((it) => [it.expectedRevision, it.definition?.holdKey]);
  assert.deepEqual(sent, [1n, false, 2n, true]);
  assert.deepEqual(warnings, ["poolSize is 0, which counts as omitted: the subscription s has 1"]);
});

test("handler that ignores its signal is reported", { timeout: 60_000 }, async (t) => {
  const { store } = await scripted(t, consume, [
    {
      answers: [
        { message: { case: "opened", value: { subscription: { definition: { ackTimeoutMs: 20n } } } } },
        { message: { case: "deliveries", value: { deliveries: [{ id: 1n, event: { streamId: "a" } }] } } },
      ],
    },
    { error: refusal(status.PERMISSION_DENIED, "REVOKED") },
  ]);
  const warning = new Promise<string>((resolve) => t.mock.method(process, "emitWarning", resolve));
  const handler: Handler = async (_, { signal }) => {
    if (signal) await once(signal, "abort");
    await setTimeout(2 * CANCELLATION_GRACE_MS);
  };
  await assert.rejects(store.consume("s", handler, { extendForMs: 0, onError: () => undefined }), /REVOKED/);
  assert.match(await warning, /failed to stop for a@0/);
});
