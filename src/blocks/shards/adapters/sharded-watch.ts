import { sharedAbortController } from '../../../core/base/shared-abort.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import { type AlthingError, asAlthingError } from '../../../core/contracts/errors.ts'
import type {
  KeyRange,
  RangeReply,
  RangeRequest,
  WatchEvent,
  WatchRequest,
} from '../../../core/contracts/store.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { lastingWatchFailures } from '../../../cluster/client/cluster-watch.ts'
import { byRevisionAndKey, eventRevision } from '../../../core/model/key-span.ts'
import { decodeChanges, type ShardChanges } from '../server/shard-changes.ts'
import { WatchStream } from '../../../cluster/store/watch-stream.ts'
import { type ShardFinder, shardIn } from '../model/shard-map.ts'
import type { ShardCommands } from './shard-commands.ts'
import type { ShardRouter } from './shard-router.ts'

export interface ShardedWatchOptions {
  readonly world: World
  readonly router: ShardRouter
  readonly commands: ShardCommands
  range(request: RangeRequest, signal: AbortSignal): Promise<RangeReply>
  /** Reports a revision to the client, and returns the greatest that the client has seen. */
  saw(revision: number): number
  ended(): void
}

/** One shard's changes to the watched range. */
interface Feed {
  readonly shard: number
  /** The id of the last key transfer that changed the shard's range, according to this watch's map. */
  epoch: number
  /** Whether the shard holds part of the range now. From a former owner, only past changes are read. */
  isOwner: boolean
  /** All changes up to this revision are in `events`, or were delivered. */
  revision: number
  events: WatchEvent[]
  /** Whether the shard is a former owner whose changes have all been read. */
  isDrained: boolean
  heardAtMs: number
  /** The requests in flight: `wait` waits for events, and `reach` advances the shard's clock to the target. */
  readonly inFlight: { wait: boolean; reach: boolean }
}

const waitMs = 1_000
const retryMs = 50

/**
 * Watches a range across shards. Each change is made on exactly one shard, so the watch follows every current and
 * former owner. It delivers a revision once all have passed it, and advances the clocks of idle shards. It accepts a
 * shard's answer only if its own map includes that shard's last handover.
 */
export class ShardedWatch {
  readonly stream: WatchStream
  readonly #options: ShardedWatchOptions
  readonly #request: WatchRequest
  readonly #range: KeyRange
  readonly #stopped = sharedAbortController()
  readonly #feeds = new Map<number, Feed>()
  #finder: ShardFinder
  #deliveredRevision = 0
  /** The revision that all feeds should reach. */
  #targetRevision = 0
  #reportedAtMs = 0

  constructor(options: ShardedWatchOptions, request: WatchRequest) {
    this.#options = options
    this.#request = request
    this.#range = { key: request.key, end: request.end }
    this.#finder = options.router.finder
    const stop = (): void => {
      this.#stopped.abort()
      options.ended()
    }
    this.stream = new WatchStream({ resume: () => this.#pump(), stop }, request.signal)
  }

  start(): void {
    void this.#retry(async (signal) => {
      const { fromRevision } = this.#request
      const finder = this.#options.router.finder
      // A count-only read checks the caller's permission, and makes the range's shards agree on a revision.
      const revision =
        fromRevision === undefined
          ? (await this.#options.range({ ...this.#range, countOnly: true }, signal)).revision
          : fromRevision - 1
      this.#deliveredRevision = revision
      this.#reportedAtMs = this.#options.world.clock.monotonicMs()
      this.stream.push({ kind: 'created', revision })
      this.#updateFeeds(finder, fromRevision !== undefined)
    })
  }

  /** Updates the feeds for a map. `mayHaveMissed` means that the range may have been on shards without a feed. */
  #updateFeeds(finder: ShardFinder, mayHaveMissed: boolean): void {
    this.#finder = finder
    const { map } = finder
    const owners = finder.of(this.#range)
    // `since` is the revision at which keys last moved in. Any shard may hold their changes from before that.
    const needsFormerOwners = mayHaveMissed && owners.some(({ since }) => since > this.#deliveredRevision)
    if (needsFormerOwners && this.#deliveredRevision < map.forgottenRevision) return this.#resync()
    for (const shard of map.shards) {
      const isOwner = owners.includes(shard)
      const isWanted = isOwner || needsFormerOwners
      const feed = this.#feeds.get(shard.id) ?? (isWanted ? this.#addFeed(shard.id) : undefined)
      if (feed !== undefined)
        Object.assign(feed, { epoch: shard.epoch, isOwner, isDrained: feed.isDrained && !isWanted })
    }
    this.#pump()
  }

  #addFeed(shard: number): Feed {
    const inFlight = { wait: false, reach: false }
    const progress = { revision: this.#deliveredRevision, events: [], isDrained: false, heardAtMs: 0 }
    const feed = { shard, epoch: 0, isOwner: false, ...progress, inFlight }
    this.#feeds.set(shard, feed)
    return feed
  }

  /** Delivers the events that all feeds have passed, and requests more. */
  #pump(): void {
    if (this.stream.isEnded || this.#feeds.size === 0) return
    this.#deliver()
    this.#reportProgress()
    if (this.stream.isFull) return
    for (const feed of this.#feeds.values()) {
      if (feed.events.length > 0) continue
      if (feed.isDrained) this.#feeds.delete(feed.shard)
      else this.#fetchChanges(feed, feed.isOwner && feed.revision < this.#targetRevision ? 'reach' : 'wait')
    }
  }

  #deliver(): void {
    const feeds = [...this.#feeds.values()]
    const passed = Math.min(...feeds.filter(({ isDrained }) => !isDrained).map(({ revision }) => revision))
    if (passed <= this.#deliveredRevision) return
    this.#deliveredRevision = passed
    const events = feeds.flatMap((feed) =>
      feed.events.splice(0, feed.events.findLastIndex((event) => eventRevision(event) <= passed) + 1),
    )
    const last = events.sort(byRevisionAndKey).at(-1)
    if (last !== undefined) this.stream.push({ kind: 'events', revision: eventRevision(last), events })
  }

  /** Fetches a shard's next changes. If the shard is in another epoch than the feed, it refreshes the map instead. */
  #fetchChanges(feed: Feed, how: 'wait' | 'reach'): void {
    if (feed.inFlight[how]) return
    feed.inFlight[how] = true
    const { commands, router, world } = this.#options
    const { previous = false, progressMs = waitMs } = this.#request
    void this.#retry(async (signal) => {
      if (this.#feeds.get(feed.shard) !== feed) return
      const until = how === 'reach' ? this.#targetRevision : 0
      const request = { range: this.#range, after: feed.revision, until, epoch: feed.epoch, previous }
      // Divide the progress interval into equal waits of at most `waitMs`.
      const wait = feed.isOwner ? Math.ceil(progressMs / Math.ceil(progressMs / waitMs)) : 0
      const changes = await commands
        .ask(feed.shard, { type: 'events', ...request, waitMs: wait }, { signal })
        .then(decodeChanges, unlessForgotten)
      if (this.#feeds.get(feed.shard) !== feed) return
      if (changes === undefined) return this.#resync()
      if (changes.epoch === feed.epoch) this.#addChanges(feed, changes)
      else if (router.finder === this.#finder) {
        await router.refresh({ signal })
        if (shardIn(router.map, feed.shard)?.epoch !== changes.epoch) await pause(world, retryMs, signal)
      }
      feed.inFlight[how] = false
      if (this.#feeds.get(feed.shard) !== feed || router.finder === this.#finder) return this.#pump()
      const hasSkippedHandover = router.map.handovers > this.#finder.map.handovers + 1
      this.#updateFeeds(router.finder, hasSkippedHandover)
    })
  }

  #addChanges(feed: Feed, { events, revision, more }: ShardChanges): void {
    // Two requests may return the same events.
    for (const event of events) if (eventRevision(event) > feed.revision) feed.events.push(event)
    feed.revision = Math.max(feed.revision, revision)
    feed.heardAtMs = this.#options.world.clock.monotonicMs()
    feed.isDrained ||= !feed.isOwner && !more
    const last = events.at(-1)
    if (last === undefined) return
    this.#targetRevision = Math.max(this.#targetRevision, eventRevision(last))
    this.#options.saw(this.#targetRevision)
  }

  /** Replaces changes that are no longer kept by a full read of the range, and continues from there. */
  #resync(): void {
    this.#feeds.clear()
    void this.#retry(async (signal) => {
      const finder = this.#options.router.finder
      const range = (request: RangeRequest) => this.#options.range(request, signal)
      const { revision, kvs } = await readWholeRange({ range }, this.#range)
      const fromRevision = this.#deliveredRevision + 1
      this.stream.push({ kind: 'resync', reason: 'compacted', fromRevision, revision, kvs })
      this.#deliveredRevision = revision
      this.#updateFeeds(finder, false)
    })
  }

  /** Progress means that the store is still answering, so it is reported only after every feed has answered. */
  #reportProgress(): void {
    const { progressMs = Number.POSITIVE_INFINITY } = this.#request
    const nowMs = this.#options.world.clock.monotonicMs()
    // Allow a tenth less, since the answers that trigger a report may come just before the interval ends.
    if (nowMs - this.#reportedAtMs < 0.9 * progressMs || this.stream.isFull) return
    const feeds = [...this.#feeds.values()]
    if (feeds.some(({ heardAtMs, isDrained }) => heardAtMs <= this.#reportedAtMs && !isDrained)) return
    this.#reportedAtMs = nowMs
    this.stream.push({ kind: 'progress', revision: this.#deliveredRevision })
    // A watch that starts at a future revision must not report that revision as seen.
    const reached = feeds.map(({ revision }) => (revision > this.#deliveredRevision ? revision : 0))
    this.#targetRevision = this.#options.saw(Math.max(this.#targetRevision, ...reached))
  }

  /** Retries `work` until it succeeds, fails permanently, or the watch ends. */
  async #retry(work: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const { signal } = this.#stopped
    while (!signal.aborted) {
      try {
        return await work(signal)
      } catch (cause) {
        const error = asAlthingError(cause)
        if (lastingWatchFailures.has(error.code) || error.code === 'internal') return this.stream.fail(error)
        await pause(this.#options.world, retryMs, signal)
      }
    }
  }
}

/** Ignores the errors that call for a resync: the changes are compacted, or their shard no longer exists. */
function unlessForgotten(error: AlthingError): undefined {
  if (error.code !== 'compacted' && error.code !== 'not-found') throw error
}
