// Numbers the attempts of a call. A network can deliver an attempt after a later one, and the store then refuses it.

import { randomUUID } from "node:crypto";
import { crc32 } from "node:zlib";
import { BoundedMap } from "./bounded-map.js";
import { UNANSWERED_CALLS_REMEMBERED } from "./limits.js";

export class Attempts {
  readonly #callId: string;
  #begun = 0;

  constructor() {
    // Unlike `randomBytes`, this takes its bytes from a buffer. Only its middle has fixed bits.
    const random = randomUUID();
    this.#callId = random.slice(0, 8) + random.slice(-8);
  }

  get isRepeated(): boolean {
    return this.#begun > 1;
  }

  /** Returns the value for the header or the item of the next attempt. */
  beginNext(): string {
    return `${this.#callId}-${++this.#begun}`;
  }
}

/** If the application repeats such a call, its numbers continue, so that the store refuses all earlier attempts. */
export class UnansweredCalls {
  readonly #byRequest = new BoundedMap<Attempts>(UNANSWERED_CALLS_REMEMBERED);

  /** `type` is the name of the request's message. A repetition of the call has the same `identity`. */
  begin(type: string, identity: Uint8Array | string): Attempts {
    if (this.#byRequest.size === 0) return new Attempts();
    const key = keyOf(type, identity);
    const attempts = this.#byRequest.get(key) ?? new Attempts();
    this.#byRequest.delete(key);
    return attempts;
  }

  add(type: string, identity: Uint8Array | string, attempts: Attempts): void {
    this.#byRequest.set(keyOf(type, identity), attempts);
  }
}

function keyOf(type: string, identity: Uint8Array | string): string {
  return `${type} ${crc32(identity)}`;
}
