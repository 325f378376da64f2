import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { Metadata, type ServerDuplexStream } from "@grpc/grpc-js";
import { connect, v1 } from "../src/index.js";
import { BROKEN, scripted } from "./scripted.js";

const { append } = v1.Streams.method;

/** The follower answers with the position 1. The leader answers once with 2, and then fails. */
async function start(t: TestContext, { isListed = true, answersProbe = true }) {
  const leader = await scripted(t, append, [{ answers: [{ firstPosition: 2n }] }, { error: BROKEN }]);
  const address = new URL(leader.url).host;
  const probe = t.mock.fn((stream: ServerDuplexStream<Buffer, Buffer>) => {
    if (answersProbe) stream.write(Buffer.alloc(0), () => stream.end());
  });
  const same = (bytes: Buffer) => bytes;
  leader.server.register("/reckon.v1.Streams/CheckExpression", probe, same, same, "bidi");
  const follower = await scripted(t, append, [
    (stream) => {
      stream.sendMetadata(Metadata.fromHttp2Headers({ "reckon-leader": address }));
      stream.write({ firstPosition: 1n }, () => stream.end());
    },
  ]);
  const store = connect(`${follower.url},${isListed ? address : new URL(follower.url).host}?timeout=1m`);
  t.after(() => store.close());
  const send = async () => (await store.append("s", [{ type: "T" }], { expect: "any" })).firstPosition;
  return { send, probes: () => probe.mock.callCount() };
}

test("client moves to the leader until it fails", { timeout: 120_000 }, async (t) => {
  const { send } = await start(t, {});
  while ((await send()) !== 2n);
  assert.equal(await send(), 1n);
});

test("silent leader gets no append", { timeout: 120_000 }, async (t) => {
  const { send, probes } = await start(t, { answersProbe: false });
  while (probes() === 0) assert.equal(await send(), 1n);
  assert.equal(await send(), 1n);
});

test("leader outside the URL is ignored", async (t) => {
  const { send, probes } = await start(t, { isListed: false });
  for (let call = 0; call < 20; call++) assert.equal(await send(), 1n);
  assert.equal(probes(), 0);
});
