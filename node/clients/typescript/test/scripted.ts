// A gRPC server on loopback that fails where a test says, which a real store does only by chance.

import type { TestContext } from "node:test";
import { promisify } from "node:util";
import {
  create,
  fromBinary,
  toBinary,
  type DescMessage,
  type MessageInitShape,
  type MessageShape,
} from "@bufbuild/protobuf";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { Metadata, Server, ServerCredentials, status, type ServerDuplexStream, type StatusObject } from "@grpc/grpc-js";
import type { Method } from "../src/connection.js";
import { connect } from "../src/index.js";

export const BROKEN = { code: status.UNAVAILABLE, details: "broken" };

type Stream<I extends DescMessage, O extends DescMessage> = ServerDuplexStream<MessageShape<I>, MessageInitShape<O>>;
export type Script<I extends DescMessage, O extends DescMessage> =
  { answers?: MessageInitShape<O>[]; error?: Partial<StatusObject> } | ((stream: Stream<I, O>) => void);

/** Answers each call with the next script, and records its first request. The last script repeats. */
export async function scripted<I extends DescMessage, O extends DescMessage>(
  t: TestContext,
  method: Method<I, O>,
  scripts: NoInfer<Script<I, O>>[],
) {
  const requests: MessageShape<I>[] = [];
  const resumed: string[] = [];
  const attempts: string[] = [];
  const serve = (stream: Stream<I, O>) =>
    stream.once("data", (request: MessageShape<I>) => {
      const script = scripts[requests.length] ?? scripts.at(-1) ?? {};
      requests.push(request);
      resumed.push(stream.metadata.get("reckon-resumed").join());
      attempts.push(stream.metadata.get("reckon-attempt").join());
      if (typeof script === "function") {
        script(stream);
        return;
      }
      for (const answer of script.answers ?? []) stream.write(answer);
      if (script.error) stream.emit("error", script.error);
      else stream.end();
    });
  const server = new Server();
  const serialize = (answer: MessageInitShape<O>) =>
    Buffer.from(toBinary(method.output, create(method.output, answer)));
  server.register(
    `/${method.parent.typeName}/${method.name}`,
    serve,
    serialize,
    (bytes) => fromBinary(method.input, bytes),
    "bidi",
  );
  const port = await promisify(server.bindAsync.bind(server))("127.0.0.1:0", ServerCredentials.createInsecure());
  const url = `reckon://127.0.0.1:${port}`;
  const store = connect(`${url}?timeout=1m`);
  t.after(() => {
    store.close();
    server.forceShutdown();
  });
  return { store, server, url, requests, resumed, attempts };
}

export function refusal(code: status, reason: string, values: Record<string, string> = {}): StatusObject {
  const field = (number: number, ...parts: (string | Uint8Array)[]) =>
    new BinaryWriter()
      .tag(number, WireType.LengthDelimited)
      .bytes(Buffer.concat(parts.map((it) => Buffer.from(it))))
      .finish();
  const entries = Object.entries(values).map(([key, value]) => field(3, field(1, key), field(2, value)));
  const info = field(2, field(1, reason), field(2, "reckon.dev"), ...entries);
  const metadata = new Metadata();
  metadata.set(
    "grpc-status-details-bin",
    Buffer.from(field(3, field(1, "type.googleapis.com/google.rpc.ErrorInfo"), info)),
  );
  return { code, details: reason, metadata };
}
