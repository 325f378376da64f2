// The values and handlers that `service-cases.json` names.

import { setTimeout } from "node:timers/promises";
import { Park, RawJson, Retry, type Encoder } from "../../src/index.js";

export const UUID = "01890000-0000-7000-8000-000000000001";
export enum Colour {
  Red = "red",
}

class Decimal {
  constructor(readonly digits: string) {}
  toJSON() {
    return this.digits;
  }
}

class Item {
  constructor(readonly unitPrice: Decimal) {}
}

class Hidden {
  readonly shown = 1;
  #count = 0;
  add() {
    this.#count = this.#count + 1;
    return this;
  }
}

class BillingError extends Error {}

const NO_ROUTE = new RangeError("no route");
const cycle: unknown[] = [];
cycle.push(cycle);
const circular = new BillingError();
circular.cause = circular;

const fail = (error: unknown) => () => {
  throw error;
};

export const encoder: Encoder = (value) => (value instanceof RegExp ? "by the encoder" : value);

export const VALUES = {
  plain: { a: [1, 1.5, "b", null, true] },
  time: new Date("2020-01-02T03:04:05Z"),
  decimal: new Decimal("1.10"),
  uuid: UUID,
  enum: Colour.Red,
  model: new Item(new Decimal("1.10")),
  custom: /a/,
  nan: NaN,
  cycle,
  set: new Set([1]),
  shared: Array<unknown>(2).fill({}),
  tuple: [1n, undefined],
  "integer-keys": new Map([[1, 2]]),
  hidden: new Hidden().add(),
  raw: new RawJson('{"a":1.10}'),
  "nested-raw": [new RawJson('{"a":1.10}')],
  "broken-raw": new RawJson("{"),
  text: "[note]",
  twice: "{}",
};

export const BLANK_STATES = { null: null, empty: new Uint8Array() };

export const CONVERSIONS: Record<string, (saved: never) => unknown> = {
  time: (saved: string) => new Date(saved),
  decimal: (saved: string) => new Decimal(saved),
  model: (saved: { unitPrice: string }) => new Item(new Decimal(saved.unitPrice)),
  hidden: () => new Hidden(),
};

export const HANDLERS: Record<string, () => unknown> = {
  ok: () => undefined,
  chain: fail(new BillingError("no bill", { cause: NO_ROUTE })),
  long: fail(new BillingError("é".repeat(2000), { cause: NO_ROUTE })),
  group: fail(new AggregateError([new BillingError("no bill"), NO_ROUTE])),
  park: fail(new Park("not today", { cause: NO_ROUTE })),
  delay: fail(new Retry("busy", { afterMs: 100 })),
  cancelled: () => AbortSignal.abort().throwIfAborted(),
  unprintable: fail(Object.defineProperty(new Error(), "message", { get: fail(NO_ROUTE) })),
  circular: fail(circular),
  foreign: fail(undefined),
  deferred: () => [Promise.reject(NO_ROUTE)],
  *unfinished() {
    yield;
  },
  slow: () => setTimeout(3500),
};
