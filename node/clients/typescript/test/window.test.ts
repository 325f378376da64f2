import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { create, fromJson, type JsonObject } from "@bufbuild/protobuf";
import { v1 } from "../src/index.js";
import { chooseKeyWindow, Window } from "../src/window.js";

interface Case {
  name: string;
  definition: JsonObject;
  concurrency: number;
  batchMax?: number;
  canExtend?: boolean;
  reportsUpdates?: boolean;
  extendForMs?: number;
  keyWindow: number;
  needsNewCall: boolean;
  steps: string[];
}

const shared = JSON.parse(readFileSync("../consume-cases.json", "utf8")) as { defaults: JsonObject; cases: Case[] };

function describe({ message }: v1.ConsumeRequest): string[] {
  if (message.case === "demand") return [[message.value.kind.case, message.value.kind.value].join(" ")];
  if (message.case !== "settle") assert.fail();
  const { ack, retry, park, extend, restIsUnhandled } = message.value;
  return [
    ...(ack.length > 0 ? [`ack ${ack.join(" ")}`] : []),
    ...retry.map(({ id }) => `retry ${id}`),
    ...park.map(({ id }) => `park ${id}`),
    ...(extend.length > 0 ? [`extend ${extend.join(" ")}`] : []),
    ...(restIsUnhandled ? ["unhandled"] : []),
  ];
}

for (const { name, concurrency, keyWindow, needsNewCall, steps, definition: fields, ...options } of shared.cases)
  test(name, () => {
    const define = () => fromJson(v1.SubscriptionDefinitionSchema, { ...shared.defaults, ...fields });
    const words: string[] = [];
    const deliveries: v1.Delivery[] = [];
    const { batchMax = 1, extendForMs = 600_000, canExtend = false, reportsUpdates = false } = options;
    const opened = create(v1.ConsumerOpenedSchema, {
      subscription: { definition: define() },
      canExtend,
      reportsUpdates,
    });
    const window = new Window(
      opened,
      { concurrency, batchMax, extendForMs },
      {
        send: (request) => words.push(...describe(create(v1.ConsumeRequestSchema, request))),
        end: () => words.push("end"),
      },
    );
    const deliver = (key: string) => {
      const id = BigInt(deliveries.length + 1);
      deliveries.push(
        create(v1.DeliverySchema, { id, key: key.charAt(0), epoch: BigInt(key.length - 1), attempt: key.length }),
      );
      window.receive(deliveries.slice(-1), nowMs);
    };
    let nowMs = 0;
    for (const step of steps) {
      const [given = "", expected = ""] = step.split(/ > ?/);
      const [verb = "", ...values] = given.split(" ");
      const named = () => deliveries[Number(values[0]) - 1] ?? assert.fail();
      if (verb === "wait") nowMs += Number(values[0]);
      else if (verb === "receive") values.forEach(deliver);
      else if (verb === "standby") window.answerStandby();
      else if (verb === "drain" || verb === "stop") window[verb]();
      else if (verb === "update") {
        fields[String(values[0])] = JSON.parse(String(values[1])) as number | boolean;
        window.update(define(), nowMs);
      } else if (verb === "abandon") window.abandon(named());
      else window.finish(named(), verb === "ack" ? undefined : { [verb]: [{ id: named().id, reason: "" }] }, nowMs);
      const starts = window.advance(nowMs);
      words.push(...window.hung.splice(0).map(({ batch }) => `cancel ${batch[0].id}`));
      words.push(...starts.map((batch) => `start ${batch.map(({ id }) => id).join(" ")}`));
      assert.equal(words.splice(0).join(", "), expected, step);
    }
    assert.deepEqual([window.needsNewCall, chooseKeyWindow(define(), concurrency)], [needsNewCall, keyWindow]);
  });
