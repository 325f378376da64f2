// The trace context of OpenTelemetry, without a dependency on it.

/** The parts of the global object in which all copies of `@opentelemetry/api` 1.x share their registrations. */
interface Registered {
  context?: { active(): unknown };
  propagation?: { inject(context: unknown, carrier: Headers, setter: typeof SETTER): void };
}

type Headers = Map<string, string>;

const API = Symbol.for("opentelemetry.js.api.1");
const SETTER = { set: (carrier: Headers, key: string, value: string) => void carrier.set(key, value) };

/** Returns the W3C context of the active span, if there is one. */
export function findTraceParent(): string | undefined {
  const { context, propagation } = (globalThis as { [API]?: Registered })[API] ?? {};
  const headers: Headers = new Map();
  if (context) propagation?.inject(context.active(), headers, SETTER);
  return headers.get("traceparent");
}
