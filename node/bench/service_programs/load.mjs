// The load of load.go, in Node.js.

import assert from "node:assert";
import { createHash, randomUUID } from "node:crypto";
import { once } from "node:events";
import { performance } from "node:perf_hooks";
import { argv, stdin, stdout } from "node:process";
import { setTimeout } from "node:timers/promises";
import { connect } from "@reckon/client";
import pg from "pg";

const task = JSON.parse(argv[2]);
const [WARMING_UP, MEASURING, ENDED] = [0, 1, 2];
const SELECT = "select version, type, data from events where stream = $1 order by version";
const INSERT = "insert into events (type, id, stream, version, data) select 'ItemAdded', $1, $2, $3, $4";

const random = (below) => Math.floor(Math.random() * Math.floor(below));

function addItem() {
  return {
    customerId: randomUUID(),
    productId: randomUUID(),
    quantity: 1 + random(9),
    unitPrice: random(50_000) / 100,
    currency: "EUR",
    warehouse: `W-${random(200)}`,
    addedAt: new Date().toISOString(),
  };
}

/** An id of version 7, like those that Reckon's packages create. */
function createId() {
  const time = Date.now().toString(16).padStart(12, "0");
  return `${time.slice(0, 8)}-${time.slice(8)}-7${randomUUID().slice(15)}`;
}

function connectReckon() {
  const store = connect(task.reckon);
  const decider = {
    initial: () => 0,
    evolve: (quantity, { data }) => quantity + data.quantity,
    decide(quantity) {
      assert(quantity > 0);
      return [{ type: "ItemAdded", data: addItem() }];
    },
    attempts: 1,
  };
  return { handleCommand: (stream) => store.decide(stream, decider), close: () => store.close() };
}

async function connectPostgres() {
  const pool = new pg.Pool({ connectionString: task.postgres, max: task.clients, idleTimeoutMillis: 0 });
  await Promise.all(Array.from({ length: task.clients }, () => pool.query("select")));
  const insert = INSERT + (task.locked ? " from pg_advisory_xact_lock(1)" : "");
  async function handleCommand(stream) {
    const { rows } = await pool.query({ name: "select", text: SELECT, values: [stream] });
    assert(rows.reduce((quantity, { data }) => quantity + JSON.parse(data).quantity, 0) > 0);
    const values = [createId(), stream, rows.at(-1).version + 1, JSON.stringify(addItem())];
    await pool.query({ name: "insert", text: insert, values });
  }
  return { handleCommand, close: () => pool.end() };
}

const { handleCommand, close } = task.reckon ? connectReckon() : await connectPostgres();
const latencies = [];
let phase = WARMING_UP;
const callers = Array.from({ length: task.clients }, async (_, client) => {
  while (phase !== ENDED) {
    const began = performance.now();
    const number = random(task.orders / task.clients) * task.clients + client;
    await handleCommand(`order-${createHash("md5").update(String(number)).digest("hex")}`);
    if (phase === MEASURING) latencies.push(performance.now() - began);
  }
});
for (const milliseconds of [task.warm_up_ms, task.measured_ms]) {
  await setTimeout(milliseconds);
  stdout.write(`${++phase}\n`);
}
await Promise.all([...callers, once(stdin.resume(), "end")]);
await close();
stdout.write(JSON.stringify(latencies));
