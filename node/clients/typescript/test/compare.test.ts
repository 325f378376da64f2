import assert from "node:assert/strict";
import { test } from "node:test";
import ts from "typescript";
import { findBreaks, OPTIONS } from "../tools/compare.js";

const EARLIER = `
  export interface Options { limit?: number; from: "start" | "end"; onLack?: (lack: Lack) => void }
  export type Lack = { kind: "removed" } | { kind: "overtaken"; position: bigint };
  export type Event<E> = E extends object ? E & { id: string } : never;
  export interface Page<E> { events: Event<E>[]; next: Page<E> }
  export declare enum Role { LEADER = 1, VOTER = 2 }
  declare class Client { #private; read<E>(stream: string | URL, options?: Options): Promise<Page<E>>; close(): void }
  interface URL { host: string }
  export { Client };
  export declare function connect(url: string): Client;`;

const CASES: [from: string, to: string, found?: RegExp][] = [
  ["export { Client }", "export { Client, Client as Store }"],
  ["limit?: number", "limit?: number | bigint; backward?: boolean"],
  ["id: string", "id: string; version: bigint"],
  ["close(): void", "close(force?: boolean): void; flush(): void"],
  ["lack: Lack", "lack: Lack, count: number"],
  ['{ kind: "removed" }', '{ kind: "removed" } | { kind: "doubt" }'],
  ["VOTER = 2", "VOTER = 2, REPLICA = 3"],
  ["export type Lack", "type Lack", /Lack: removed/],
  ["export { Client }", "export type { Client }", /Client: removed/],
  ["function connect", "function open", /connect: removed/],
  ["close()", "private close()", /close: removed/],
  ["limit?: number;", "", /limit: removed/],
  ["limit?:", "limit:", /limit: now required/],
  ["limit?:", "name: string; limit?:", /name: now required/],
  ['"start" | "end"', '"start"', /"end" is removed/],
  ["string | URL", "string", /URL is removed/],
  ["url: string", "url: number", /string is now number/],
  ["url: string", "url: string, name: string", /needs more arguments/],
  [", options?: Options", "", /\(options\): removed/],
  ["read<E>", "read<E, F>", /other type parameters/],
  ["read<E>", "read<E extends object>", /unknown is now object/],
  ["Promise<Page<E>>", "Page<E>", /is now Page/],
  ["id: string", "id?: string", /id: can now be undefined/],
  ["position: bigint", "position: number", /bigint is now number/],
  ["VOTER = 2", "VOTER = 3", /VOTER/],
];

test("comparison accepts additions and finds breaks", () => {
  const files = new Map(CASES.map(([from, to], index) => [`/${index}.d.ts`, EARLIER.replace(from, to)]));
  files.set("/earlier.d.ts", EARLIER);
  const host = ts.createCompilerHost(OPTIONS);
  host.readFile = (name) => files.get(name) ?? ts.sys.readFile(name);
  const program = ts.createProgram([...files.keys()], { ...OPTIONS, types: [] }, host);
  for (const [index, [from, to, found = /^$/]] of CASES.entries()) {
    assert.ok(EARLIER.includes(from), from);
    const breaks = findBreaks(program, "/earlier.d.ts", `/${index}.d.ts`).join("\n");
    assert.match(breaks, found, `${from} -> ${to}: ${breaks}`);
  }
});
