import { REMEMBERED_EXCESS_FACTOR } from "./limits.js";

/** Keeps at least the entries that were set last. */
export class BoundedMap<V> extends Map<string, V> {
  constructor(private readonly sizeKept: number) {
    super();
  }

  override set(key: string, value: V): this {
    this.delete(key);
    // The search for the oldest entry passes all deleted ones, so one search must remove many.
    if (this.size >= this.sizeKept * REMEMBERED_EXCESS_FACTOR) {
      for (const oldest of this.keys()) {
        if (this.size < this.sizeKept) break;
        this.delete(oldest);
      }
    }
    return super.set(key, value);
  }
}
