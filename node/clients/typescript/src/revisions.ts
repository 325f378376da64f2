// Which upcasts a state was folded with.

import type * as v1 from "./gen/v1.js";

/** By event type. Empty text: its events were not converted. Null: unknown. */
export type Revisions = ReadonlyMap<string, string | null>;

/** Stands for the types of a state that `decide` has not folded. */
export const ALL_TYPES = "$all";
export const UNRECORDED: Revisions = new Map([[ALL_TYPES, ""]]);

/** A snapshot has another state than its events would give. */
export class MismatchError extends Error {}
/** It may have another state. */
export class UncheckedError extends Error {}

/** The revisions of one read, which continues a snapshot with the revisions `saved`. */
export class ReadRevisions {
  /** A continued read has met other upcasts. */
  hasChanged = false;
  readonly #reported = new Map<string, v1.UpcastRevision>();

  constructor(
    private readonly upcast: boolean,
    private readonly saved: Revisions = new Map(),
  ) {}

  get requested(): string[] {
    return this.upcast ? [...this.saved.keys()] : [];
  }

  report(revisions: readonly v1.UpcastRevision[]): void {
    for (const current of revisions) {
      this.hasChanged ||= (this.#reported.get(current.eventType) ?? current).revision !== current.revision;
      this.#reported.set(current.eventType, current);
    }
  }

  /**
   * Throws if the snapshot was folded with other upcasts. Returns the cause if that is unknown. With `savedAtUs`,
   * unknown revisions do not match an upcast that is newer.
   */
  compare(savedAtUs?: bigint): string | undefined {
    let doubt;
    for (const [type, revision] of this.saved) {
      const current = this.#get(type);
      if (current === revision) continue;
      if (current === undefined) doubt = "nodes before version 0.2.5 do not report their upcasts";
      else if (revision !== null && type !== ALL_TYPES)
        throw new MismatchError(`it was folded with other upcasts of ${type}`);
      else if (savedAtUs !== undefined && (this.#reported.get(type)?.registeredAtUs ?? 0n) > savedAtUs)
        throw new MismatchError("it does not record its upcasts, and is older than the newest one");
      else doubt = "it does not record the upcasts that it was folded with; snapshotEvery does";
    }
    return doubt;
  }

  select(types: Iterable<string>): Revisions {
    const selected = new Map<string, string | null>();
    for (const type of types) selected.set(type, this.#get(type) ?? this.saved.get(type) ?? null);
    return selected;
  }

  #get(type: string): string | undefined {
    return this.upcast ? this.#reported.get(type)?.revision : "";
  }
}
