// What a client remembers of its latest decisions.

import { BoundedMap } from "./bounded-map.js";
import type { Connection } from "./connection.js";
import { CONVERSIONS_REMEMBERED, FOLDS_REMEMBERED, VERIFIED_SNAPSHOTS_REMEMBERED } from "./limits.js";
import { ALL_TYPES, UNRECORDED, type Revisions } from "./revisions.js";

export class RecentFolds {
  static readonly #all = new WeakMap<Connection, RecentFolds>();
  /** By schema version and stream. */
  readonly conversions = new BoundedMap<{ restore?: (saved: unknown) => unknown }>(CONVERSIONS_REMEMBERED);
  /** True: the snapshot equals its events. False: they are missing. */
  readonly verified = new BoundedMap<boolean>(VERIFIED_SNAPSHOTS_REMEMBERED);
  /** By version and stream: the decisions whose state has lacked removed or erased events. */
  readonly #incomplete = new BoundedMap<true>(FOLDS_REMEMBERED);
  readonly #folds = new BoundedMap<Revisions>(FOLDS_REMEMBERED);

  static of(connection: Connection): RecentFolds {
    const recent = this.#all.get(connection) ?? new RecentFolds();
    this.#all.set(connection, recent);
    return recent;
  }

  /** An "appended" version includes new events, which the application may fold itself. */
  add(kind: "folded" | "appended", stream: string, version: bigint, revisions: Revisions): void {
    const key = `${kind} ${version} ${stream}`;
    const earlier = this.#folds.get(key);
    this.#folds.set(key, earlier ? merge(earlier, revisions) : revisions);
  }

  /** The application has loaded the snapshot with this version, and may save it again in another form. */
  forgetRevisions(stream: string, version: bigint): void {
    for (const kind of ["folded", "appended"] as const) {
      const known = this.#folds.get(`${kind} ${version} ${stream}`);
      if (known) this.add(kind, stream, version, new Map(Array.from(known.keys(), (type) => [type, null])));
    }
  }

  setWhole(stream: string, version: bigint, isWhole: boolean): void {
    if (!isWhole) this.#incomplete.set(`${version} ${stream}`, true);
    else if (this.#incomplete.size > 0) this.#incomplete.delete(`${version} ${stream}`);
  }

  isIncomplete(stream: string, version: bigint): boolean {
    return this.#incomplete.has(`${version} ${stream}`);
  }

  find(stream: string, version: bigint): Revisions {
    if (this.isIncomplete(stream, version)) return new Map([[ALL_TYPES, null]]);
    const found = this.#folds.get(`folded ${version} ${stream}`) ?? this.#folds.get(`appended ${version} ${stream}`);
    return found?.size ? found : UNRECORDED;
  }
}

/** The application may save the state of either decision. */
function merge(earlier: Revisions, later: Revisions): Revisions {
  const merged = new Map(earlier);
  for (const [type, revision] of later)
    merged.set(type, !merged.has(type) || merged.get(type) === revision ? revision : null);
  return merged;
}
