import { spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { mkdtemp, open, readFile, rm } from "node:fs/promises";
import { get } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { describe, ReckonError } from "../errors.js";
import { ATTEMPT_MS_FIRST, NODE_POLL_MS, NODE_PORTS, NODE_START_ATTEMPTS, NODE_START_TIMEOUT_MS } from "../limits.js";

export interface TestNode {
  url: string;
  /** Ends the node, and deletes its data. */
  stop: () => Promise<void>;
}

/**
 * Runs `reckon-node dev` with an empty store and further arguments. The program is in PATH, or in the variable
 * TEST_RECKON_NODE.
 */
export async function startNode(...args: string[]): Promise<TestNode> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await startAt(randomInt(NODE_PORTS.first, NODE_PORTS.end), args);
    } catch (error) {
      if (attempt === NODE_START_ATTEMPTS || !describe(error).includes("in use")) throw error;
    }
  }
}

async function startAt(port: number, args: string[]): Promise<TestNode> {
  const program = process.env.TEST_RECKON_NODE || "reckon-node";
  // The variables of the application must not configure the node.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(RECKON|OTEL)_/.test(name)));
  const folder = await mkdtemp(join(tmpdir(), "reckon-"));
  const log = await open(join(folder, "log"), "w");
  const command = ["dev", "--port", String(port), "--data", join(folder, "data")];
  command.push("--set", "protocols.kurrentdb_port=0", ...args);
  const node = spawn(program, command, { env, stdio: ["ignore", log.fd, log.fd] });
  const ended = once(node, "exit").catch((error: unknown) => error);
  const kill = () => node.pid !== undefined && node.kill("SIGKILL");
  process.once("exit", kill);
  const stop = async () => {
    process.off("exit", kill);
    kill();
    await ended;
    await rm(folder, { recursive: true, force: true });
  };
  try {
    await log.close();
    if (node.pid === undefined)
      throw new ReckonError(`cannot run ${program}; add reckon-node to PATH, or set TEST_RECKON_NODE`, {
        cause: await ended,
      });
    const deadline = performance.now() + NODE_START_TIMEOUT_MS;
    for (;;) {
      await setTimeout(NODE_POLL_MS);
      const hasFailed = (node.exitCode ?? node.signalCode) !== null || performance.now() > deadline;
      const logged = await readFile(join(folder, "log"), "utf8");
      if (hasFailed)
        throw new ReckonError(`${program} has ended, or is not ready after ${NODE_START_TIMEOUT_MS} ms:\n${logged}`);
      // Before this line, the port can belong to another process.
      if (logged.includes("the node has started") && (await isReady(port)))
        return { url: `reckon://127.0.0.1:${port}`, stop };
    }
  } catch (error) {
    await stop();
    throw error;
  }
}

function isReady(port: number): Promise<boolean> {
  const options = { agent: false, signal: AbortSignal.timeout(ATTEMPT_MS_FIRST) };
  return new Promise((resolve) => {
    get(`http://127.0.0.1:${port + 2}/readyz`, options)
      .on("response", (answer) => resolve(answer.resume().statusCode === 200))
      .on("error", () => resolve(false));
  });
}
