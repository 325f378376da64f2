import { isIPv6 } from "node:net";
import { InvalidArgumentError } from "./errors.js";
import { PORT_DEFAULT, SHOWN_CHARS_MAX, TIMEOUT_MS_DEFAULT, TIMEOUT_MS_MAX } from "./limits.js";

const PARAMETERS = [
  "ca_file",
  "token_file",
  "certificate_file",
  "key_file",
  "server_name",
  "store",
  "timeout",
  "multiplex",
] as const;
const UNIT_MS: Record<string, number> = { ms: 1, s: 1000, m: 60_000 };

export type Parameter = (typeof PARAMETERS)[number];

export interface StoreUrl {
  /** Each is `host:port`. */
  endpoints: string[];
  tls: boolean;
  timeoutMs: number;
  multiplex: boolean;
  parameters: Partial<Record<Parameter, string>>;
}

/** The standard `URL` accepts only one host. Errors never repeat the URL, because it may contain a secret by mistake. */
export function parseUrl(url: string): StoreUrl {
  const [, scheme, hosts = "", path = "", query] = /^(reckons?):\/\/([^/?]*)([^?]*)(?:\?(.*))?$/s.exec(url) ?? [];
  if (!scheme) refuse("it must begin with reckon:// or reckons://");
  // The query may be the rest of a password with a question mark.
  const hasParameters = PARAMETERS.some((name) => query?.startsWith(`${name}=`));
  if ((hasParameters ? hosts + path : url).includes("@")) refuse("it must have no user or password; use token_file");
  if (path.length > 1 || url.includes("#")) refuse("it must have no path or fragment");
  const parameters: StoreUrl["parameters"] = {};
  for (const pair of query?.split("&") ?? []) {
    const [key = "", ...rest] = pair.split("=");
    const name = PARAMETERS.find((name) => name === key);
    if (!name) refuse(`the parameter ${shown(key)} is unknown; known are ${PARAMETERS.join(", ")}`);
    if (name in parameters) refuse(`${name} is repeated`);
    try {
      parameters[name] = decodeURIComponent(rest.join("="));
    } catch {
      refuse(`${name} has an invalid percent escape`);
    }
    if (!parameters[name]) refuse(`${name} is empty`);
  }
  if (parameters.key_file && !parameters.certificate_file) refuse("key_file needs certificate_file");
  for (const name of ["store", "server_name"] as const) {
    const value = parameters[name] ?? "";
    if (/[^!-~]/.test(value)) refuse(`${name} is ${shown(value)}, but must be ASCII without spaces`);
  }
  const { multiplex = "true" } = parameters;
  if (multiplex !== "true" && multiplex !== "false")
    refuse(`multiplex is ${shown(multiplex)}, but must be true or false`);
  return {
    endpoints: hosts.split(",").map(parseEndpoint),
    tls: scheme === "reckons" || Object.keys(parameters).some((name) => name !== "timeout" && name !== "multiplex"),
    multiplex: multiplex === "true",
    timeoutMs: parameters.timeout ? parseTimeout(parameters.timeout) : TIMEOUT_MS_DEFAULT,
    parameters,
  };
}

/** Quotes a part of the URL, unless it looks like a token or a key. */
export function shown(text: string): string {
  return text.length > SHOWN_CHARS_MAX || /eyJ|-----/.test(text) ? "<hidden>" : JSON.stringify(text);
}

function parseEndpoint(text: string): string {
  const [, host, ipv6, digits] = /^([\w.-]+|\[(.+)\])(?::(\d+))?$/.exec(text) ?? [];
  const port = Number(digits ?? PORT_DEFAULT);
  if (!host || (ipv6 && !isIPv6(ipv6)) || port < 1 || port > 65535) {
    refuse(`${shown(text)} must be a host or [IPv6], with an optional port from 1 to 65535`);
  }
  return `${host}:${port}`;
}

function parseTimeout(text: string): number {
  const [, amount, unit = ""] = /^(\d+(?:\.\d+)?)(ms|s|m)$/.exec(text) ?? [];
  const ms = Number(amount) * (UNIT_MS[unit] ?? NaN);
  if (ms >= 1 && ms <= TIMEOUT_MS_MAX) return ms;
  refuse(`timeout is ${shown(text)}, but must be like 500ms, 10s or 1m, from 1ms to ${TIMEOUT_MS_MAX}ms`);
}

function refuse(problem: string): never {
  throw new InvalidArgumentError(`invalid URL: ${problem}`);
}
