import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { checkKeys, checkMessage, checkType, integer, invalid } from "./check.js";
import type { Abortable, Connection } from "./connection.js";
import { ReckonError } from "./errors.js";
import * as v1 from "./gen/v1.js";
import { UPDATE_ATTEMPTS_MAX } from "./limits.js";
import { ask } from "./retry.js";
import { describeLack, encodeFrom, lackReporter, type From, type LackOptions } from "./selection.js";
import { warn } from "./warnings.js";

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

const TIMES = ["ackTimeoutMs", "retryBackoffMsMin", "retryBackoffMsMax"] as const;
type Time = (typeof TIMES)[number];

export interface StartOptions extends LackOptions {
  /** Starts although selected events are removed, or the start is after the end of the store. `onLack` implies it. */
  acceptIncomplete?: boolean | undefined;
}

/** The settings are those of the protocol's `SubscriptionDefinition`, such as `poolSize` and `maxRetries`. */
export interface SubscriptionOptions
  extends
    Abortable,
    StartOptions,
    Omit<Definition, "$typeName" | (typeof DERIVED)[number] | Time>,
    Partial<Record<Time, number>> {
  /** Default: the start. */
  from?: From | undefined;
}

/** The settings to change. The store refuses a change of `partition` or `keyExpression`. */
export type UpdateSubscriptionOptions = Omit<SubscriptionOptions, "from" | keyof StartOptions>;

export interface ResetSubscriptionOptions extends Abortable, StartOptions {}

export interface ReplayOptions extends Abortable {
  /** Default: all parked events. */
  positions?: readonly (bigint | number)[] | undefined;
}

const SETTINGS = Object.keys(v1.SubscriptionDefinitionSchema.field).filter(
  (name) => !DERIVED.some((it) => it === name),
) as (keyof UpdateSubscriptionOptions)[];

export async function createSubscription(
  connection: Connection,
  name: string,
  selector: Selector,
  options: SubscriptionOptions,
): Promise<{ created: boolean }> {
  checkKeys("options", options, ["from", "acceptIncomplete", "onLack", "onDoubt", "signal", ...SETTINGS]);
  const { from = "start", acceptIncomplete, onLack, onDoubt, signal, ...settings } = options;
  const accepts = acceptsIncomplete({ acceptIncomplete, onLack });
  const kind = encodeSelector(selector);
  const startFrom = { kind: encodeStart(from, kind) };
  const definition = { ...encodeSettings(settings), name, selector: { kind }, startFrom };
  const send = (keepOmittedSettings: boolean) =>
    ask(
      connection,
      v1.Subscriptions.method.create,
      { definition, keepOmittedSettings, acceptIncomplete: accepts },
      signal,
    );
  let answer = await send(true);
  const stored = answer.subscription?.definition;
  // The protocol cannot tell "" from an omitted setting.
  if (settings.description === "" && stored?.description) answer = await send(false);
  reportZeros(name, settings, stored);
  reportLack(name, answer, from, { onLack, onDoubt });
  return { created: answer.created };
}

export async function updateSubscription(
  connection: Connection,
  name: string,
  options: UpdateSubscriptionOptions,
): Promise<v1.UpdateSubscriptionResponse> {
  checkKeys("options", options, ["signal", ...SETTINGS]);
  const { signal, ...settings } = options;
  const changes = encodeSettings(settings);
  checkMessage("options", v1.SubscriptionDefinitionSchema, changes);
  const converted = Object.entries(create(v1.SubscriptionDefinitionSchema, changes));
  for (let attempt = 1; ; attempt++) {
    const { definition, revision } = await getDefinition(connection, name, signal);
    // The stored message keeps the fields that this package does not know.
    Object.assign(definition, Object.fromEntries(converted.filter(([key]) => key in changes)));
    const request = { definition, expectedRevision: revision };
    try {
      const answer = await ask(connection, v1.Subscriptions.method.update, request, signal);
      reportZeros(name, settings, answer.subscription?.definition);
      return answer;
    } catch (error) {
      const isConflict = error instanceof ReckonError && error.reason === "SUBSCRIPTION_CHANGED";
      if (!isConflict || attempt === UPDATE_ATTEMPTS_MAX) throw error;
    }
  }
}

export async function resetSubscription(
  connection: Connection,
  name: string,
  to: From,
  options: ResetSubscriptionOptions,
): Promise<void> {
  checkKeys("options", options, ["acceptIncomplete", "onLack", "onDoubt", "signal"]);
  const { signal } = options;
  const stored = encodeFrom(to).case === "at" ? await getDefinition(connection, name, signal) : undefined;
  const request = {
    subscription: refer(name),
    to: { kind: encodeStart(to, stored?.definition.selector?.kind) },
    acceptIncomplete: acceptsIncomplete(options),
  };
  const answer = await ask(connection, v1.Subscriptions.method.reset, request, signal);
  if (answer.hasReader) warn(`the reset of ${name} rebuilds nothing: its reader continues at its own checkpoint`);
  reportLack(name, answer, to, options);
}

export async function replayParked(connection: Connection, name: string, options: ReplayOptions): Promise<number> {
  checkKeys("options", options, ["positions", "signal"]);
  if (options.positions !== undefined && !Array.isArray(options.positions))
    throw invalid("positions", options.positions, "an array");
  const positions = options.positions?.map((position) => integer("positions", position));
  if (positions?.length === 0) return 0;
  const request = { subscription: refer(name), positions };
  const { replayed, removed } = await ask(connection, v1.Subscriptions.method.replayParked, request, options.signal);
  if (removed > 0) warn(`the subscription ${name} lacks events: ${removed} parked events are removed`);
  return Number(replayed);
}

export function refer(name: string): MessageInitShape<typeof v1.SubscriptionRefSchema> {
  return { kind: { case: "name", value: name } };
}

async function getDefinition(
  connection: Connection,
  name: string,
  signal?: AbortSignal,
): Promise<{ definition: v1.SubscriptionDefinition; revision: bigint }> {
  const { subscription } = await ask(connection, v1.Subscriptions.method.get, { subscription: refer(name) }, signal);
  if (!subscription?.definition) throw new ReckonError(`the store returned no definition of ${name}`);
  return { definition: subscription.definition, revision: subscription.revision };
}

function reportZeros(name: string, settings: object, stored: object | undefined): void {
  // A generated message has 0 in each omitted field.
  if (!stored || "$typeName" in settings) return;
  for (const [key, value] of Object.entries(settings) as [string, unknown][]) {
    const inForce: unknown = Reflect.get(stored, key);
    if (value instanceof Object && inForce instanceof Object) reportZeros(name, value, inForce);
    else if ((value === 0 || value === 0n) && inForce)
      warn(`${key} is 0, which counts as omitted: the subscription ${name} has ${Number(inForce)}`);
  }
}

function acceptsIncomplete({ acceptIncomplete, onLack }: StartOptions): boolean {
  checkType("acceptIncomplete", acceptIncomplete ?? false, "boolean");
  return acceptIncomplete ?? onLack !== undefined;
}

/** The caller has accepted the lack. */
function reportLack(
  name: string,
  { leftOut, doubt }: Pick<v1.ResetSubscriptionResponse, "leftOut" | "doubt">,
  from: From,
  { onLack, onDoubt }: LackOptions,
): void {
  const subject = `the subscription ${name}`;
  lackReporter(subject, { onLack: onLack ?? ((lack) => warn(describeLack(subject, lack))) })(leftOut, encodeFrom(from));
  if (doubt) onDoubt?.();
}

function encodeSettings(settings: UpdateSubscriptionOptions): Definition {
  const named = Object.entries<unknown>(settings).filter(([, value]) => value !== undefined);
  return Object.fromEntries(
    named.map(([key, value]) => [key, TIMES.some((it) => it === key) ? integer(key, value, 1) : value]),
  );
}

function encodeStart(from: From, selector: ReturnType<typeof encodeSelector>): v1.StartFrom["kind"] {
  const byVersion = selector?.case === "stream" && selector.value !== "$all";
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
