import type { WatchBatch, WatchEvent, WatchRequest } from '../../core/contracts/store.ts'
import { isInRange, rangeEnd } from '../../core/model/key-space.ts'
import { WatchStream } from '../../cluster/store/watch-stream.ts'
import type { HistoryEvent } from './server.ts'

/**
 * - `starting`: waits to learn the store's current revision.
 * - `behind`: catches up with reads of its own.
 * - `current`: gets its events from the read that all current watches share.
 * - `paused`: its consumer's buffer is full, so nothing is read or kept for it.
 */
export type WatchState = 'starting' | 'behind' | 'current' | 'paused'

/** One watch of a `WatchFeed`. It tracks the watch's position, and turns history events into its batches. */
export class PolledWatch {
  readonly stream: WatchStream
  readonly request: WatchRequest
  state: WatchState = 'starting'
  /** The first revision that the watch has not received. */
  nextRevision: number
  /** Whether the watch has paused since it was last current. A resync then has the reason `slow`. */
  isSlow = false
  lastPushMs = 0
  /** True until the first read. A new watch resyncs from any compacted revision, and not only from purged ones. */
  isNew = true
  /** The first delivered revision that the server has since lost. */
  lostFrom: number | undefined

  constructor(
    request: WatchRequest,
    source: { resume(watch: PolledWatch): void; stop(watch: PolledWatch): void },
  ) {
    this.request = request
    this.nextRevision = request.fromRevision ?? 0
    this.stream = new WatchStream(
      { resume: () => source.resume(this), stop: () => source.stop(this) },
      request.signal,
    )
  }

  get wantsPrevious(): boolean {
    return this.request.previous === true
  }

  /** Records that the server has lost all changes after `revision`. */
  historyLost(revision: number): void {
    if (this.state === 'starting' || this.nextRevision - 1 <= revision) return
    this.lostFrom = Math.min(this.lostFrom ?? Infinity, revision + 1)
    if (this.state === 'current') this.state = 'behind'
  }

  /** Delivers the events in this watch's range. `events` is complete up to `upTo`. Returns whether there were any. */
  deliver(events: readonly HistoryEvent[], upTo: number, nowMs: number): boolean {
    if (upTo < this.nextRevision) return false
    const { key: from } = this.request
    const end = rangeEnd(this.request)
    const matching: WatchEvent[] = []
    let lastRevision = 0
    for (const { revision, event } of events) {
      if (revision < this.nextRevision || revision > upTo) continue
      if (!isInRange(event.type === 'put' ? event.kv.key : event.key, from, end)) continue
      lastRevision = revision
      matching.push(this.wantsPrevious || event.previous === undefined ? event : withoutPrevious(event))
    }
    this.nextRevision = upTo + 1
    if (matching.length === 0) return false
    this.lastPushMs = nowMs
    this.push({ kind: 'events', revision: lastRevision, events: matching })
    return true
  }

  push(batch: WatchBatch): void {
    if (this.stream.push(batch)) return
    this.state = 'paused'
    this.isSlow = true
  }
}

function withoutPrevious(event: WatchEvent): WatchEvent {
  return event.type === 'put'
    ? { type: 'put', kv: event.kv }
    : { type: 'delete', key: event.key, modRevision: event.modRevision }
}
