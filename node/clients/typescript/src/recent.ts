// What a client remembers of its latest decisions.

import type { Connection } from "./connection.js";
import { CONVERSIONS_REMEMBERED, FOLDS_REMEMBERED, VERIFIED_SNAPSHOTS_REMEMBERED } from "./limits.js";
import { ALL_TYPES, UNRECORDED, type Revisions } from "./revisions.js";

export class RecentFolds {
  static readonly #all = new WeakMap<Connection, RecentFolds>();
  /** By schema version and stream. */
  readonly conversions = new BoundedMap<{ restore?: (saved: unknown) => unknown }>(CONVERSIONS_REMEMBERED);
  /** True: the snapshot equals its events. False: they are missing. */
  readonly verified = new BoundedMap<boolean>(VERIFIED_SNAPSHOTS_REMEMBERED);
  /** By version and stream. True: the state of a decision has lacked removed or erased events. */
  readonly incomplete = new BoundedMap<boolean>(FOLDS_REMEMBERED);
  readonly #folds = new BoundedMap<Revisions>(FOLDS_REMEMBERED);

  static of(connection: Connection): RecentFolds {
    const recent = this.#all.get(connection) ?? new RecentFolds();
    this.#all.set(connection, recent);
    return recent;
  }

  /** An "appended" version includes new events, which the application may fold itself. */
  add(kind: "folded" | "appended", stream: string, version: bigint, revisions: Revisions): void {
    const key = `${kind} ${version} ${stream}`;
    const merged = new Map(this.#folds.get(key));
    // The application may save the state of either decision.
    for (const [type, revision] of revisions)
      merged.set(type, !merged.has(type) || merged.get(type) === revision ? revision : null);
    this.#folds.set(key, merged);
  }

  find(stream: string, version: bigint): Revisions {
    if (this.incomplete.get(`${version} ${stream}`)) return new Map([[ALL_TYPES, null]]);
    const found = this.#folds.get(`folded ${version} ${stream}`) ?? this.#folds.get(`appended ${version} ${stream}`);
    return found?.size ? found : UNRECORDED;
  }
}

/** Keeps the entries that were set last. */
class BoundedMap<V> extends Map<string, V> {
  constructor(private readonly sizeMax: number) {
    super();
  }

  override set(key: string, value: V): this {
    this.delete(key);
    const [oldest = ""] = this.keys();
    if (this.size >= this.sizeMax) this.delete(oldest);
    return super.set(key, value);
  }
}
