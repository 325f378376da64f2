import { WARNING_INTERVAL_MS, WARNINGS_REMEMBERED } from "./limits.js";

const dueMs = new Map<string, number>();

/** Reports a problem for which the caller has given no callback. */
export function warn(message: string): void {
  process.emitWarning(message, "ReckonWarning");
}

/** Reports a problem that can occur for each event or call. */
export function warnThrottled(problem: string, example: string): void {
  const nowMs = performance.now();
  if (nowMs < (dueMs.get(problem) ?? nowMs)) return;
  if (dueMs.size >= WARNINGS_REMEMBERED) dueMs.clear();
  dueMs.set(problem, nowMs + WARNING_INTERVAL_MS);
  warn(`${problem} (${example})`);
}
