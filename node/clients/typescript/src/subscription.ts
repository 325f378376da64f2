import type { MessageInitShape } from "@bufbuild/protobuf";
import { checkKeys, integer, invalid } from "./check.js";
import type { Abortable, Connection } from "./connection.js";
import { warn } from "./errors.js";
import * as v1 from "./gen/v1.js";
import { ask } from "./retry.js";
import { describeLack, encodeFrom, lackReporter, type From, type LackOptions } from "./selection.js";

/** The events of a subscription. An event must have all of `tags`; `expression` is CEL. */
export type Selector =
  | "all"
  | { stream: string }
  | { streamPattern: string }
  | { eventType: string }
  | { tags: string[] }
  | { expression: string };

type Definition = Exclude<MessageInitShape<typeof v1.SubscriptionDefinitionSchema>, v1.SubscriptionDefinition>;

const DERIVED = ["name", "type", "selector", "startFrom", "kurrentdb"] as const;

type Time = "ackTimeoutMs" | "retryBackoffMsMin" | "retryBackoffMsMax";

/** The settings are those of the protocol's `SubscriptionDefinition`, such as `poolSize` and `maxRetries`. */
export interface SubscriptionOptions
  extends
    Abortable,
    LackOptions,
    Omit<Definition, "$typeName" | (typeof DERIVED)[number] | Time>,
    Partial<Record<Time, number>> {
  /** Default: the start. */
  from?: From | undefined;
}

const SETTINGS = Object.keys(v1.SubscriptionDefinitionSchema.field).filter(
  (name) => !DERIVED.some((it) => it === name),
) as (keyof SubscriptionOptions)[];

export async function createSubscription(
  connection: Connection,
  name: string,
  selector: Selector,
  options: SubscriptionOptions,
): Promise<{ created: boolean }> {
  checkKeys("options", options, ["from", "onLack", "onDoubt", "signal", ...SETTINGS]);
  const { from = "start", onLack, onDoubt, signal, ...settings } = options;
  const kind = encodeSelector(selector);
  const time = (name: Time) => (settings[name] === undefined ? undefined : integer(name, settings[name], 1));
  const definition = {
    ...settings,
    name,
    selector: { kind },
    startFrom: { kind: encodeStart(from, kind?.case === "stream" && kind.value !== "$all") },
    ackTimeoutMs: time("ackTimeoutMs"),
    retryBackoffMsMin: time("retryBackoffMsMin"),
    retryBackoffMsMax: time("retryBackoffMsMax"),
  };
  const { created, leftOut, doubt } = await ask(connection, v1.Subscriptions.method.create, { definition }, signal);
  // The subscription exists now, so the default must not fail the call.
  const subject = `the subscription ${name}`;
  lackReporter(subject, { onLack: onLack ?? ((lack) => warn(describeLack(subject, lack))) })(leftOut, encodeFrom(from));
  if (doubt) onDoubt?.();
  return { created };
}

function encodeStart(from: From, byVersion: boolean): v1.StartFrom["kind"] {
  const kind = encodeFrom(from);
  if (kind.case === "start") return { case: "beginning", value: true };
  return kind.case === "at" ? { case: byVersion ? "version" : "position", value: kind.value } : kind;
}

function encodeSelector(selector: Selector): MessageInitShape<typeof v1.SelectorSchema>["kind"] {
  if (selector === "all") return { case: "all", value: true };
  if (Object(selector) === selector && Object.keys(selector).length === 1) {
    if ("stream" in selector) return { case: "stream", value: selector.stream };
    if ("eventType" in selector) return { case: "eventType", value: selector.eventType };
    if ("tags" in selector) return { case: "tags", value: { tags: selector.tags, all: true } };
    if ("expression" in selector) return { case: "eventPayload", value: { expression: selector.expression } };
    if ("streamPattern" in selector)
      return { case: "eventPattern", value: { kind: { case: "stream", value: selector.streamPattern } } };
  }
  throw invalid(
    "selector",
    selector,
    '"all" or an object with one of stream, streamPattern, eventType, tags, expression',
  );
}
