// The failures of handlers, and their reasons for the store.

import { inspect } from "node:util";
import { checkKeys, milliseconds } from "./check.js";
import { REASON_BYTES_MAX, REASON_ERRORS_MAX, RETRY_DELAY_MS_MAX } from "./limits.js";

export type Failure = Partial<Record<"retry" | "park", [{ id: bigint; reason: string; afterMs?: bigint }]>>;

const SEPARATOR = "; caused by ";

/** A handler throws this to park its event instead of retrying it. The message is stored as the reason. */
export class Park extends Error {
  override name = "Park";
}

/** A handler throws this to get its event again after a delay of at most 24 hours. It uses up one retry. */
export class Retry extends Error {
  override name = "Retry";
  readonly afterMs: number;

  constructor(reason: string, options: { afterMs: number; cause?: unknown }) {
    super(reason, options);
    checkKeys("options", options, ["afterMs", "cause"]);
    this.afterMs = Math.min(Math.ceil(milliseconds("afterMs", options.afterMs)), RETRY_DELAY_MS_MAX);
  }
}

export function encodeFailure(id: bigint, error: unknown): Failure {
  const reason = explain(error);
  if (error instanceof Park) return { park: [{ id, reason }] };
  return { retry: [{ id, reason, afterMs: error instanceof Retry ? BigInt(error.afterMs) : undefined }] };
}

/** Returns the type and message of any thrown value, and of its causes. */
export function explain(error: unknown): string {
  const chain = [error];
  const parts = [];
  for (const link of chain) {
    const { text, causes } = examine(link);
    parts.push(Buffer.from(text));
    chain.push(...causes.slice(0, REASON_ERRORS_MAX - chain.length));
  }
  const room = REASON_BYTES_MAX - SEPARATOR.length * (parts.length - 1);
  // A long message must not displace its causes. As a stream, the decoder omits a partial character.
  const share = Buffer.concat(parts).length <= room ? room : Math.floor(room / parts.length);
  return parts.map((part) => new TextDecoder().decode(part.subarray(0, share), { stream: true })).join(SEPARATOR);
}

function examine(error: unknown): { text: string; causes: unknown[] } {
  try {
    // Under Jest, the errors of Node are from another realm.
    if (!(error instanceof Error) && !Error.isError(error))
      return { text: `${typeof error}: ${inspect(error, { breakLength: Infinity })}`, causes: [] };
    const { constructor, name, message, cause, errors } = error as Error & { errors?: unknown };
    const type = name === "Error" ? constructor.name : name;
    const text = [constructor === Park || constructor === Retry ? "" : type, message].filter(Boolean).join(": ");
    return { text, causes: [errors, cause].flat().filter((it) => it != null) };
  } catch {
    return { text: "an error whose properties throw", causes: [] };
  }
}
