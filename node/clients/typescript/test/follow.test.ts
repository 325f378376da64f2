// The cases of a follower that all four clients share.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { fromJson, type JsonValue } from "@bufbuild/protobuf";
import { HistoryChangedError, v1 } from "../src/index.js";
import { scripted } from "./scripted.js";

interface Case {
  name: string;
  stream: string;
  start: "start" | "end" | "time";
  outcome: string;
  requests: string[];
  answers: JsonValue[][];
}

const { cases } = JSON.parse(readFileSync("../follow-cases.json", "utf8")) as { cases: Case[] };

for (const { name, stream, start, answers, ...expected } of cases)
  test(name, async (t) => {
    const scripts = answers.map((call) => ({ answers: call.map((it) => fromJson(v1.FollowResponseSchema, it)) }));
    const { store, requests, resumed } = await scripted(t, v1.Subscriptions.method.follow, scripts);
    const words: string[] = [];
    const doubts: string[] = [];
    const following = store.follow({
      stream: stream || undefined,
      from: start === "time" ? new Date(9) : start,
      untilCaughtUp: true,
      onLack: (lack) => words.push(lack.kind),
      onDoubt: () => doubts.push("doubt"),
    });
    try {
      for await (const event of following) words.push(String(event.version));
    } catch (error) {
      assert.ok(error instanceof HistoryChangedError);
      words.push("history-changed");
    }
    const sent = requests.map(({ selector, startFrom }, index) =>
      [
        selector?.kind.case === "stream" ? selector.kind.value : "",
        startFrom?.kind.case === "at" ? `@${startFrom.kind.value}` : "",
        resumed[index] ? ` since ${resumed[index]}` : "",
      ].join(""),
    );
    assert.deepEqual({ outcome: [...words, ...doubts].join(" "), requests: sent }, expected);
  });
