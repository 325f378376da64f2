import { readFileSync, statSync } from "node:fs";
import { checkServerIdentity } from "node:tls";
import { ChannelCredentials, Metadata } from "@grpc/grpc-js";
import { describe, InvalidArgumentError } from "./errors.js";
import { TOKEN_AGE_MS_MAX } from "./limits.js";
import { shown, type Parameter, type StoreUrl } from "./url.js";

/** Reads the files that a URL names. They can be replaced at any time. */
export class Credentials {
  readonly #url: StoreUrl;
  #token: string | undefined;
  #tokenReadAt = -Infinity;

  constructor(url: StoreUrl) {
    this.#url = url;
  }

  /** Reads the certificates for a new connection. Its first call reads the token again. */
  forChannel(serverName: string): ChannelCredentials {
    if (!this.#url.tls) return ChannelCredentials.createInsecure();
    this.#tokenReadAt = -Infinity;
    const ca = this.#read("ca_file");
    if (ca && !ca.includes("CERTIFICATE-----")) throw this.#invalid("ca_file", "has no PEM certificate");
    const certificate = this.#read("certificate_file");
    const key = this.#read("key_file") ?? certificate;
    try {
      return ChannelCredentials.createSsl(ca, key, certificate, {
        checkServerIdentity: (_, peer) => checkServerIdentity(serverName, peer),
      });
    } catch (error) {
      throw this.#invalid("certificate_file", `or its key is invalid: ${describe(error)}`);
    }
  }

  /** Returns the headers of a call. */
  forCall(): Metadata {
    if (performance.now() - this.#tokenReadAt > TOKEN_AGE_MS_MAX) {
      const bytes = this.#read("token_file");
      // PowerShell writes UTF-16. `trim` also removes a byte order mark.
      if (bytes?.[0] === 0xfe && bytes.length % 2 === 0) bytes.swap16();
      const token = bytes?.toString(bytes[0] === 0xff ? "utf16le" : "utf8").trim();
      // grpc-js would put an invalid token into its error.
      if (token !== undefined && !/^[!-~]+$/.test(token)) throw this.#invalid("token_file", "must contain one token");
      this.#token = token;
      this.#tokenReadAt = performance.now();
    }
    const headers = new Metadata();
    if (this.#token) headers.set("authorization", `Bearer ${this.#token}`);
    if (this.#url.parameters.store) headers.set("reckon-store", this.#url.parameters.store);
    return headers;
  }

  #read(name: Parameter): Buffer | undefined {
    const path = this.#url.parameters[name];
    if (path === undefined) return undefined;
    try {
      if (!statSync(path).isFIFO()) return readFileSync(path);
    } catch (error) {
      throw this.#invalid(name, `cannot be read: ${(error as NodeJS.ErrnoException).code}`);
    }
    throw this.#invalid(name, "is a pipe, but must be a file, because it is read repeatedly");
  }

  #invalid(name: Parameter, problem: string): InvalidArgumentError {
    return new InvalidArgumentError(`${name} ${shown(this.#url.parameters[name] ?? "")} ${problem}`);
  }
}
