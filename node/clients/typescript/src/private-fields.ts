// Reads `#private` fields, which only the inspector of V8 can. Its session stays within this thread, and opens no port.

import { randomUUID } from "node:crypto";
import type { Runtime, Session } from "node:inspector";
import { createRequire } from "node:module";
import { runInThisContext } from "node:vm";

const NATIVE = /\.#[\p{ID_Start}$_]/u;
/** Below ES2022, TypeScript, Babel, esbuild and SWC keep the fields in weak maps. */
const COMPILED = /classPrivateField|__private(Add|Get|Set)|class_private_field/;
const RECEIVE = "function (...values) { this.values = values }";

const sources = new WeakMap<object, "none" | "native" | "compiled">();
let channel: { session: Session; objectId?: string; box: { target?: object; values?: unknown[] } } | undefined;

/** Returns the values in the order of their declaration. Undefined: there are some, but they cannot be read. */
export function readPrivateFields(value: object): unknown[] | undefined {
  const kind = classify(Reflect.getPrototypeOf(value));
  if (kind !== "native") return kind === "none" ? [] : undefined;
  try {
    return inspect(value);
  } catch {
    return undefined;
  }
}

function classify(prototype: object | null): "none" | "native" | "compiled" {
  if (!prototype) return "none";
  let kind = sources.get(prototype);
  if (!kind) {
    const source = typeof prototype.constructor === "function" ? Function.toString.call(prototype.constructor) : "";
    kind = classify(Reflect.getPrototypeOf(prototype));
    if (COMPILED.test(source)) kind = "compiled";
    else if (kind === "none" && NATIVE.test(source)) kind = "native";
    sources.set(prototype, kind);
  }
  return kind;
}

function inspect(target: object): unknown[] | undefined {
  channel ??= openChannel();
  const { session, objectId, box } = channel;
  const onBox = { objectId, objectGroup: "reckon" };
  box.target = target;
  try {
    const found = post(session, "callFunctionOn", {
      ...onBox,
      functionDeclaration: "function () { return this.target }",
    });
    const all = post(session, "getProperties", { objectId: found.result.objectId, ownProperties: true });
    const values = (all.privateProperties ?? []).flatMap(({ value }) => value ?? []);
    post(session, "callFunctionOn", { ...onBox, functionDeclaration: RECEIVE, arguments: values });
    return box.values;
  } finally {
    delete box.target;
    delete box.values;
    post(session, "releaseObjectGroup", { objectGroup: onBox.objectGroup });
  }
}

function openChannel(): NonNullable<typeof channel> {
  // An import would fail in a runtime without the inspector.
  const inspector = createRequire(process.execPath)("node:inspector") as { Session: typeof Session };
  const session = new inspector.Session();
  session.connect();
  // Under Jest, this module has another `globalThis` than the inspector.
  const globals = runInThisContext("globalThis") as Record<string, unknown>;
  const name = randomUUID();
  const box = {};
  globals[name] = box;
  try {
    return {
      session,
      box,
      objectId: post(session, "evaluate", { expression: `globalThis["${name}"]` }).result.objectId,
    };
  } finally {
    Reflect.deleteProperty(globals, name);
  }
}

interface Answer {
  result: Runtime.RemoteObject;
  privateProperties?: { value?: Runtime.RemoteObject }[];
}

/** A session of the same thread answers before `post` returns. */
function post(session: Session, method: string, parameters: object): Answer {
  const answers: unknown[] = [];
  session.post(`Runtime.${method}`, parameters, (_, answer) => answers.push(answer));
  if (!answers[0]) throw new Error(`the inspector has not answered ${method}`);
  return answers[0] as Answer;
}
