import { onTicks } from '../../core/contracts/beat.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { KeyRange, KeyValue, WatchBatch, WatchRequest } from '../../core/contracts/store.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { spanOf } from '../../core/model/key-span.ts'
import { LayeredVersions, UnreadableKeys } from '../../core/model/layered-versions.ts'
import type { StoreChange, StoreReader } from '../../core/model/types.ts'
import { runInSlices } from '../replication/in-slices.ts'
import { eventsFromDisk, resyncFromDisk } from './disk-batch.ts'
import {
  type DiskBatch,
  readHistory,
  SharedEvents,
  WatchGroup,
  type WatcherState,
  type WatchSink,
} from './watch-group.ts'
import { WatchGroups } from './watch-groups.ts'
import { validateWatch } from './watch-validation.ts'

export type { WatchSink } from './watch-group.ts'

export interface Watcher {
  /** Resumes a paused watcher, which catches up from the store's history. */
  resume(): void
  close(): void
}

export interface WatchHubBounds {
  /** The maximum number of watchers on one replica. Further watches fail with `overloaded`. Default: 100,000. */
  readonly watchersMax: number
}

/** Validates `watchersMax`, and returns it or its default. */
export function checkMaxWatchers({ watchersMax = 100_000 }: Partial<WatchHubBounds>): number {
  return wholeNumber('watchersMax', watchersMax, 1)
}

export interface WatchStats {
  readonly watchers: number
  /** The number of distinct key ranges being watched. */
  readonly ranges: number
  /** The number of watchers that are paused because their consumers read too slowly. */
  readonly setAside: number
  /** The number of times that a watcher was paused. */
  readonly setAsideTotal: number
  /** The number of times that a watcher was sent its whole range, because the events it missed were compacted. */
  readonly resyncsTotal: number
}

/** A group of up to this many watchers is served in the event loop turn that applies the change. */
const maxServedAtOnce = 64
/** The number of a larger group's watchers to serve in one turn. */
const servedPerTurn = 500
const progressTickMs = 500
const warnEveryMs = 10_000

/**
 * Delivers a replica's changes to its watchers: whole revisions, in order, each once. Watchers of the same range form
 * a group. Those that are up to date ("synced") share its batches, which a large group delivers in rounds over
 * several event loop turns. A slow watcher is paused. It later catches up from history, or through a `resync`.
 */
export class WatchHub {
  readonly #world: World
  readonly #reader: StoreReader
  readonly #maxWatchers: number
  readonly #isInTouch: () => boolean
  readonly #groups = new WatchGroups()
  /** The watchers that are reading from disk, in the order of their turns. */
  readonly #reading = new Set<WatcherState>()
  #isReading = false
  #size = 0
  #ranges = 0
  #pausedCount = 0
  #pausesTotal = 0
  #resyncsTotal = 0
  #warnedMs = Number.NEGATIVE_INFINITY
  #publishedRevision: number
  #progressTimer: Timer | undefined
  #closed = false

  /** `isInTouch` says whether this replica is receiving changes. Progress is reported only while it is. */
  constructor(
    world: World,
    reader: StoreReader,
    options: Partial<WatchHubBounds> & { readonly isInTouch?: () => boolean } = {},
  ) {
    this.#world = world
    this.#reader = reader
    this.#maxWatchers = checkMaxWatchers(options)
    this.#isInTouch = options.isInTouch ?? (() => true)
    this.#publishedRevision = reader.revision
  }

  get size(): number {
    return this.#size
  }

  get stats(): WatchStats {
    return {
      watchers: this.#size,
      ranges: this.#ranges,
      setAside: this.#pausedCount,
      setAsideTotal: this.#pausesTotal,
      resyncsTotal: this.#resyncsTotal,
    }
  }

  /** Adds a watcher. The caller must ensure that the replica is current. Throws `overloaded` at the watcher limit. */
  add(request: WatchRequest, sink: WatchSink): Watcher {
    validateWatch(request)
    if (this.#size >= this.#maxWatchers) {
      throw new AlthingError('overloaded', `there are ${this.#size} watchers, the most allowed`, {
        details: { limit: this.#maxWatchers },
      })
    }
    const state: WatcherState = {
      group: this.#groupOf(request),
      wantsPrevious: request.previous ?? false,
      progressMs: request.progressMs ?? 0,
      sink,
      nextRevision: request.fromRevision ?? this.#publishedRevision + 1,
      isSynced: false,
      wasSynced: false,
      isPaused: false,
      isCatchingUp: false,
      reading: undefined,
      lastPushMs: this.#world.clock.monotonicMs(),
      closed: false,
    }
    state.group.watchers.add(state)
    this.#size++
    this.#push(state, { kind: 'created', revision: state.nextRevision - 1 })
    this.#catchUp(state)
    if (state.progressMs > 0) this.#armProgress()
    return { resume: () => this.#resume(state), close: () => this.#remove(state) }
  }

  /** Delivers a change that has just been applied. */
  publish(change: StoreChange): void {
    this.#publishedRevision = change.revision
    if (this.#size === 0) return
    const concerned = this.#groups.concernedBy(change.events)
    // A large delete lists no events. The watchers of its ranges read them from the history on disk instead.
    for (const group of change.removals === undefined ? [] : [...this.#groups]) {
      if (this.#nextOnDisk(group, change.revision) === undefined) continue
      concerned.delete(group)
      this.#catchUpSeparately(group, group.undeliveredFrom(change.revision))
    }
    for (const [group, events] of concerned) {
      if (group.isIdle && group.watchers.size <= maxServedAtOnce) {
        const shared = new SharedEvents(change.revision, change.revision, events)
        for (const watcher of group.watchers) this.#deliver(watcher, shared)
      } else {
        if (group.pendingFrom === 0) group.pendingFrom = change.revision
        if (group.round === undefined) this.#nextRound(group)
      }
    }
  }

  /** Makes the watchers catch up after a snapshot has replaced the replica's state. */
  replaced(): void {
    const next = this.#publishedRevision + 1
    this.#publishedRevision = this.#reader.revision
    for (const group of [...this.#groups]) this.#catchUpSeparately(group, group.undeliveredFrom(next))
  }

  close(): void {
    this.#closed = true
    this.#progressTimer?.cancel()
    for (const group of [...this.#groups]) {
      for (const watcher of group.watchers) this.#remove(watcher)
    }
  }

  #groupOf(range: KeyRange): WatchGroup {
    const existing = this.#groups.get(range)
    if (existing !== undefined) return existing
    const group = new WatchGroup(range)
    this.#groups.add(group)
    this.#ranges++
    return group
  }

  #remove(watcher: WatcherState): void {
    if (watcher.closed) return
    watcher.closed = true
    if (watcher.isPaused) this.#pausedCount--
    this.#size--
    const { group } = watcher
    group.watchers.delete(watcher)
    if (group.watchers.size > 0) return
    this.#groups.delete(group)
    this.#ranges--
  }

  /** Schedules the delivery of pending events for the next turn, so that this turn's changes share a batch. */
  #nextRound(group: WatchGroup): void {
    const from = group.pendingFrom
    const placeholder = new SharedEvents(from, from - 1, [])
    group.round = { events: placeholder, watchers: [], next: 0 }
    this.#world.timers.immediate(() => {
      if (this.#closed || group.round?.events !== placeholder) return
      if (from <= this.#reader.compactRevision || this.#nextOnDisk(group, from) !== undefined) {
        this.#catchUpSeparately(group, from)
        return
      }
      const events = readHistory(this.#reader, group.range, from, this.#publishedRevision)
      group.pendingFrom = events.to < this.#publishedRevision ? events.to + 1 : 0
      group.round = { events, watchers: [...group.watchers], next: 0 }
      this.#serveRound(group)
    })
  }

  #serveRound(group: WatchGroup): void {
    const { round } = group
    if (round === undefined) return
    const end = Math.min(round.watchers.length, round.next + servedPerTurn)
    while (round.next < end) this.#deliver(round.watchers[round.next++] as WatcherState, round.events)
    if (round.next < round.watchers.length) {
      this.#world.timers.immediate(() => {
        if (!this.#closed && group.round === round) this.#serveRound(group)
      })
      return
    }
    group.round = undefined
    if (group.pendingFrom > 0) this.#nextRound(group)
  }

  /** Returns the next revisions, from `from` on, whose events for this group must be read from disk. */
  #nextOnDisk({ range }: WatchGroup, from: number): ReturnType<StoreReader['history']['nextOnDisk']> {
    const { history, versions } = this.#reader
    const span = history.nextOnDisk(spanOf(range), from)
    if (span === undefined || range.end !== undefined) return span
    // A single key that has not changed since `from` needs no read from disk. Most are locks, and have not.
    return (versions.get(range.key)?.modRevision ?? from) < from ? undefined : span
  }

  /** Makes each synced watcher catch up on its own, because the pending events are compacted, on disk or replaced. */
  #catchUpSeparately(group: WatchGroup, from: number): void {
    group.pendingFrom = 0
    group.round = undefined
    for (const watcher of group.watchers) {
      if (!watcher.isSynced) continue
      watcher.nextRevision = Math.max(watcher.nextRevision, from)
      watcher.isSynced = false
      this.#catchUp(watcher)
    }
  }

  /** Pushes to a synced watcher the events that it does not have yet. */
  #deliver(watcher: WatcherState, events: SharedEvents): void {
    if (!watcher.isSynced || watcher.closed || watcher.nextRevision > events.to || events.isEmpty) return
    const batch = events.batchFrom(watcher.nextRevision, watcher.wantsPrevious)
    watcher.nextRevision = events.to + 1
    if (batch !== undefined) this.#push(watcher, batch)
  }

  /** Passes a batch to the watcher's sink. If the sink is full, the watcher is paused and leaves its group's rounds. */
  #push(watcher: WatcherState, batch: WatchBatch, sink: Pick<WatchSink, 'push'> = watcher.sink): void {
    watcher.lastPushMs = this.#world.clock.monotonicMs()
    if (sink.push(batch) || watcher.closed || watcher.isPaused) return
    watcher.isPaused = true
    this.#pausedCount++
    if (!watcher.isSynced) return
    this.#pausesTotal++
    watcher.nextRevision = Math.max(
      watcher.nextRevision,
      watcher.group.undeliveredFrom(this.#publishedRevision + 1),
    )
    watcher.isSynced = false
  }

  #resume(watcher: WatcherState): void {
    if (!watcher.isPaused || watcher.closed) return
    watcher.isPaused = false
    this.#pausedCount--
    this.#catchUp(watcher)
  }

  /** Sends a lagging watcher one batch per event loop turn, until it is synced: served with its group again. */
  #catchUp(watcher: WatcherState): void {
    if (watcher.isCatchingUp || watcher.isPaused || watcher.closed || this.#closed) return
    if (watcher.reading !== undefined) return this.#queueDiskRead(watcher)
    if (watcher.nextRevision > this.#publishedRevision) {
      watcher.isSynced = true
      watcher.wasSynced = true
      return
    }
    if (watcher.nextRevision <= this.#reader.compactRevision) this.#resync(watcher)
    else this.#pushHistory(watcher)
    watcher.isCatchingUp = true
    this.#world.timers.immediate(() => {
      watcher.isCatchingUp = false
      this.#catchUp(watcher)
    })
  }

  #pushHistory(watcher: WatcherState): void {
    const { history } = this.#reader
    const onDisk = this.#nextOnDisk(watcher.group, watcher.nextRevision)
    if (onDisk?.from === watcher.nextRevision) {
      watcher.reading = eventsFromDisk(watcher, history, onDisk.to)
      return
    }
    const events = this.#historyFrom(
      watcher.group,
      watcher.nextRevision,
      onDisk ? onDisk.from - 1 : this.#publishedRevision,
    )
    watcher.nextRevision = events.to + 1
    if (!events.isEmpty) this.#push(watcher, events.batch(watcher.wantsPrevious))
  }

  /** Reads the history. Clients that reconnect together are at the same revision, so they share it for one turn. */
  #historyFrom(group: WatchGroup, from: number, to: number): SharedEvents {
    if (group.history?.from === from) return group.history
    const events = readHistory(this.#reader, group.range, from, to)
    if (group.history === undefined) {
      this.#world.timers.immediate(() => {
        group.history = undefined
      })
    }
    group.history = events
    return events
  }

  #queueDiskRead(watcher: WatcherState): void {
    this.#reading.add(watcher)
    if (this.#isReading) return
    this.#isReading = true
    this.#world.timers.immediate(
      () => void runInSlices(this.#world, this.#diskReadTurns(), () => !this.#closed),
    )
  }

  *#diskReadTurns(): Generator<void> {
    for (const watcher of this.#reading) {
      this.#reading.delete(watcher)
      if (watcher.reading !== undefined && !watcher.closed && !watcher.isPaused)
        this.#readStepFromDisk(watcher, watcher.reading)
      yield
    }
    this.#isReading = false
  }

  #readStepFromDisk(watcher: WatcherState, reading: DiskBatch): void {
    const { parts, needs } = watcher.sink
    try {
      const { done, value } = reading.next()
      if (done === true) {
        watcher.reading = undefined
        watcher.nextRevision = value.revision + 1
        if (value.kind !== 'events' || value.events.length > 0 || needs !== undefined)
          this.#push(watcher, value)
      } else if (value !== undefined) this.#push(watcher, value, parts)
    } catch (error) {
      if (!(error instanceof UnreadableKeys)) throw error
      // Either the replica's state was replaced, and the batch restarts, or it is damaged and has stopped.
      watcher.reading = undefined
      if (parts !== undefined || error.code !== 'unavailable') this.#remove(watcher)
      parts?.fail(refusal('unavailable', error.message))
    }
    this.#catchUp(watcher)
  }

  #resync(watcher: WatcherState): void {
    const { revision, versions } = this.#reader
    const fromRevision = watcher.nextRevision
    this.#resyncsTotal++
    if (watcher.wasSynced) this.#warnOfSlowWatcher(watcher.group.range, fromRevision)
    const reason = watcher.wasSynced ? 'slow' : 'compacted'
    const head = { kind: 'resync', reason, fromRevision, revision } as const
    if (versions instanceof LayeredVersions) {
      watcher.reading = resyncFromDisk(watcher, versions, head)
      return
    }
    watcher.nextRevision = revision + 1
    this.#push(watcher, { ...head, kvs: this.#wholeRange(watcher.group.range) })
  }

  #warnOfSlowWatcher(range: KeyRange, fromRevision: number): void {
    const nowMs = this.#world.clock.monotonicMs()
    if (nowMs - this.#warnedMs < warnEveryMs) return
    this.#warnedMs = nowMs
    this.#world.logger.log(
      'warn',
      'a watcher fell behind compaction: its unread events were discarded, so it will receive all its watched keys again',
      {
        key: range.key,
        fromRevision,
        compactRevision: this.#reader.compactRevision,
        resyncsTotal: this.#resyncsTotal,
      },
    )
  }

  #wholeRange(range: KeyRange): readonly KeyValue[] {
    const kvs: KeyValue[] = []
    this.#reader.versions.scan(range.key, spanOf(range).end, (kv) => kvs.push(kv) > 0)
    return kvs
  }

  #armProgress(): void {
    if (this.#progressTimer !== undefined || this.#closed) return
    this.#progressTimer = onTicks(this.#world).after(progressTickMs, () => {
      this.#progressTimer = undefined
      let isWanted = false
      for (const group of [...this.#groups]) isWanted = this.#notifyProgress(group) || isWanted
      if (isWanted) this.#armProgress()
    })
  }

  /** Sends the progress notifications that are due. Returns whether any watcher of the group wants them. */
  #notifyProgress(group: WatchGroup): boolean {
    const nowMs = this.#world.clock.monotonicMs()
    const isInTouch = this.#isInTouch()
    let isWanted = false
    for (const watcher of group.watchers) {
      if (watcher.progressMs === 0) continue
      isWanted = true
      // Only a synced watcher has everything up to the newest revision.
      const isDue =
        isInTouch &&
        group.isIdle &&
        watcher.isSynced &&
        watcher.nextRevision <= this.#publishedRevision + 1 &&
        nowMs - watcher.lastPushMs >= watcher.progressMs
      if (isDue) this.#push(watcher, { kind: 'progress', revision: this.#publishedRevision })
    }
    return isWanted
  }
}
