// The contents of the store for the browsers. PROGRAM is the command line, and RECKON_ENDPOINTS its store.
import { execFileSync } from "node:child_process";
import { env } from "node:process";

export const MARKUP = `"'><script>alert(1)</script>&amp;/../#?+%`;
export const LONG = MARKUP + "W".repeat(200);
export const LARGE = "x".repeat(900_000);
export const TICKS = 13_000;

const run = (parts, input) => execFileSync(env.PROGRAM, ["--timeout", "1m", ...parts], { input, stdio: "pipe" });
export const reckon = (words, ...values) => run([...words.split(" "), ...values]);
export const append = (events) => run(["append", "--file", "-"], events.map((it) => JSON.stringify(it)).join("\n"));
export const range = (length) => [...Array(length).keys()];
export const id = (number) => `0198c5f2-7b1e-7c3a-9d42-5be07a${String(number).padStart(6, "0")}`;

const parkAll = (name) => reckon("consume", name, "--until-caught-up", "--park-on", "1", "--exec", "false");

function order(number) {
  const total = 49.5 + 40 * (number % 10);
  const steps = [
    ["orders", "OrderPlaced", null, { total, currency: "EUR", items: [{ sku: "a1", quantity: 2 }] }],
    ["payments", "PaymentCaptured", 0, { order: number, total, currency: "EUR", card: { brand: "visa", verified: true } }],
    ["invoices", "InvoiceIssued", 1, { number: `2026-${number}`, total }],
    ["parcels", "ParcelPacked", 1, { warehouse: "Leipzig", grams: 840 }],
    ["mails", "ReceiptSent", 2, { template: "receipt" }],
    ["orders", "OrderShipped", 3, { carrier: "post", express: false }],
  ];
  return steps.map(([category, type, cause, data], step) => ({
    stream: `${category}-${number}`,
    type,
    data,
    event_id: id(number * 10 + step),
    causation_id: cause === null ? undefined : id(number * 10 + cause),
    correlation_id: `checkout-${number}`,
    tags: [`order:${number}`, "customer:7"],
  }));
}

export function addOrders() {
  append([1041, 1042, 1043].flatMap(order));
  reckon("subscription create billing --event-type OrderPlaced --description", "Bills each order.");
  reckon("subscription create shipping --stream-pattern orders-*");
  parkAll("billing");
  reckon("snapshot create orders-1042 --version 1 --data {}");
  run(["retention", "set", "--file", "-"], "rules: [{pattern: orders-*, max_events: 1000}]");
  const schema = JSON.stringify({ type: "object", required: ["total"], properties: { total: { type: "number" } } });
  reckon("schema register OrderPlaced --version 1 --json-schema", schema);
  const changes = ["--rule", "event.data.total > 0.0", "--upcast", '1={"data": event.data}'];
  reckon("schema register OrderPlaced --version 2 --enforcement reject --json-schema", schema, ...changes);
  reckon("link create large --pattern payments-* --backfill --start --filter", "event.data.total > 100.0");
  reckon("link wait large");
}

export function addExtremes() {
  append(range(TICKS).map((n) => ({ stream: "ticks", type: "Ticked", data: { n } })));
  const job = { type: "Queued", data: {}, causation_id: id(1), correlation_id: "jobs" };
  append([{ stream: "batch", type: "Started", data: {}, event_id: id(1) }]);
  append(range(105).map((n) => ({ stream: `jobs-${100 + n}`, ...job })));
  reckon("subscription create jobs --event-type Queued");
  parkAll("jobs");
  append([2, 3].map((n) => ({ stream: "cycle", type: "Looped", data: {}, event_id: id(n), causation_id: id(5 - n) })));
  append(range(7).map(() => ({ stream: "large", type: "Uploaded", data: LARGE })));
  reckon("key encrypt --prefix user-");
  append(["user-1", "deleted", "truncated", "truncated"].map((stream) => ({ stream, type: "Noted", data: {} })));
  reckon("erase --stream user-1 --yes");
  reckon("stream delete deleted");
  reckon("stream truncate truncated --before 1");

  const text = JSON.stringify(LONG);
  const names = ["--type", "--tag", "--cause", "--correlation"].flatMap((flag) => [flag, LONG]);
  reckon("append", LONG, ...names, "--data", `{"exact":9007199254740993,${text}:${text}}`, "--metadata", `[${text}]`);
  reckon("append --type Page --content-type text/html --data", MARKUP, LONG);
  append([{ stream: LONG, type: "Binary", data_base64: "/wABAg==", data_content_type: "application/octet-stream" }]);
  reckon("subscription create", LONG, "--stream", LONG, "--description", LONG);
  parkAll(LONG);
  reckon("schema register --version 1", LONG, "--description", LONG);
  reckon("link create", LONG, "--stream", LONG);
}
