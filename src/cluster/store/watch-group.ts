// The state that `WatchHub` keeps for each watcher and each watched range, and the batches that they share.
import type { AlthingError } from '../../core/contracts/errors.ts'
import type { KeyRange, WatchBatch, WatchEvent } from '../../core/contracts/store.ts'
import { eventRevision } from '../../core/model/key-space.ts'
import type { StoreReader } from '../../core/model/types.ts'

/** Receives a watcher's event batches. */
export interface WatchSink {
  /**
   * Receives a batch. Return false to pause until `Watcher.resume`. Watchers of the same range share the
   * batch object, so its encoding can be cached.
   */
  push(batch: WatchBatch): boolean
  /** Receives a large batch in parts, so that it need not fit in memory. The last part goes to {@link push}. */
  readonly parts?: {
    /** Receives part of a batch. Return false to pause the watcher. */
    push(part: WatchBatch): boolean
    /** Called if the watch ends before the batch is complete. */
    fail(error: AlthingError): void
  }
  /**
   * The disjoint key ranges for which the watcher needs events. Only these are read from disk, so a batch may
   * be empty. Default: the whole watched range.
   */
  readonly needs?: readonly KeyRange[]
}

/** Reads a batch from disk in steps. It yields parts if the sink accepts them, and returns the remainder. */
export type DiskBatch = Generator<WatchBatch | undefined, WatchBatch, undefined>

export interface WatcherState {
  readonly group: WatchGroup
  readonly wantsPrevious: boolean
  readonly progressMs: number
  readonly sink: WatchSink
  /** All earlier revisions have been pushed. It may lag while the watcher is synced and its range is unchanged. */
  nextRevision: number
  /** A synced watcher receives changes with its group. Any other reads the history until it has caught up. */
  isSynced: boolean
  /** Whether the watcher has ever been synced. */
  wasSynced: boolean
  isPaused: boolean
  isCatchingUp: boolean
  reading: DiskBatch | undefined
  lastPushMs: number
  closed: boolean
}

/** All watchers of one range. */
export class WatchGroup {
  readonly range: KeyRange
  readonly watchers = new Set<WatcherState>()
  /** The first revision whose events in the range are not yet delivered, or 0 if there is none. */
  pendingFrom = 0
  round: WatchRound | undefined
  /** The events that a catching-up watcher read last, kept for other watchers at the same revision. */
  history: SharedEvents | undefined

  constructor({ key, end }: KeyRange) {
    this.range = end === undefined ? { key } : { key, end }
  }

  /** Whether every synced watcher has received all published changes. */
  get isIdle(): boolean {
    return this.pendingFrom === 0 && this.round === undefined
  }

  /** Returns the first revision that a synced watcher may lack, or `next` if there is none. */
  undeliveredFrom(next: number): number {
    return this.round?.events.from ?? (this.pendingFrom === 0 ? next : this.pendingFrom)
  }
}

/** One pass over a group's synced watchers, which delivers the same events to each. `next` is the next to serve. */
export interface WatchRound {
  readonly events: SharedEvents
  readonly watchers: readonly WatcherState[]
  next: number
}

/** A range's events between two revisions. All watchers at the same revision receive the same batch object. */
export class SharedEvents {
  readonly from: number
  readonly to: number
  readonly #events: readonly WatchEvent[]
  #withoutPrevious: WatchBatch | undefined
  #withPrevious: WatchBatch | undefined

  constructor(from: number, to: number, events: readonly WatchEvent[]) {
    this.from = from
    this.to = to
    this.#events = events
  }

  get isEmpty(): boolean {
    return this.#events.length === 0
  }

  batch(wantsPrevious: boolean): WatchBatch {
    if (wantsPrevious) return (this.#withPrevious ??= this.#batchOf(this.#events))
    return (this.#withoutPrevious ??= this.#batchOf(withoutPrevious(this.#events)))
  }

  /** Returns the batch from `revision` on, or `undefined` if it has no such events. */
  batchFrom(revision: number, wantsPrevious: boolean): WatchBatch | undefined {
    if (revision <= this.from) return this.batch(wantsPrevious)
    const events = this.#events.filter((event) => eventRevision(event) >= revision)
    if (events.length === 0) return undefined
    return this.#batchOf(wantsPrevious ? events : withoutPrevious(events))
  }

  #batchOf(events: readonly WatchEvent[]): WatchBatch {
    return { kind: 'events', revision: this.to, events }
  }
}

/** The most revisions to read from the history in one event loop turn. */
const maxRevisions = 1_000
/** A batch from the history ends with the revision that takes it past this many bytes of keys and values. */
const maxBytes = 1024 * 1024

/** Reads a limited batch of events from the history. Revision `from` must not be compacted. */
export function readHistory(
  reader: StoreReader,
  range: KeyRange,
  from: number,
  newest: number,
): SharedEvents {
  let to = Math.min(newest, from + maxRevisions - 1)
  const events: WatchEvent[] = []
  let bytes = 0
  for (const change of reader.eventsBetween(range, from, to)) {
    for (const event of change.events) {
      events.push(event)
      bytes += event.type === 'put' ? event.kv.value.byteLength + event.kv.key.length : event.key.length
    }
    if (bytes < maxBytes) continue
    to = change.revision
    break
  }
  return new SharedEvents(from, to, events)
}

export function withoutPrevious(events: readonly WatchEvent[]): readonly WatchEvent[] {
  if (events.every((event) => event.previous === undefined)) return events
  return events.map((event) =>
    event.type === 'put'
      ? { type: 'put', kv: event.kv }
      : { type: 'delete', key: event.key, modRevision: event.modRevision },
  )
}
