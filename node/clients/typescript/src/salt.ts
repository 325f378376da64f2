// An erasure removes the data of a snapshot, but not its metadata. So salted data is the key of the metadata.

import { createHash, createHmac, randomBytes } from "node:crypto";
import { deflateSync, inflateSync } from "node:zlib";
import { SALT_BITS, STATE_DIGEST_DIGITS } from "./limits.js";

/** Appends random white space, which readers of JSON ignore. */
export function addSalt(data: Uint8Array): Uint8Array {
  return Buffer.concat([data, randomBytes(SALT_BITS).map((it) => " \t".charCodeAt(it % 2))]);
}

export function hashWith(data: Uint8Array, value: unknown): string {
  return createHmac("sha256", data).update(JSON.stringify(value)).digest("hex").slice(0, STATE_DIGEST_DIGITS);
}

/** Each salt may encrypt only one value. */
export function encryptWith(data: Uint8Array, value: unknown): string {
  return mask(data, deflateSync(JSON.stringify(value))).toString("base64");
}

export function decryptWith(data: Uint8Array, text: string): unknown {
  return JSON.parse(inflateSync(mask(data, Buffer.from(text, "base64"))).toString());
}

function mask(data: Uint8Array, content: Uint8Array): Buffer {
  const keys = createHash("shake256", { outputLength: content.length }).update(data).digest();
  return Buffer.from(content.map((byte, index) => byte ^ keys.readUInt8(index)));
}
