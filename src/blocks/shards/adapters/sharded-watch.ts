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
import { decodeChanges, type ShardChanges } from '../server/shard-changes.ts'
import { WatchStream } from '../../../cluster/store/watch-stream.ts'
import { type ShardFinder, shardIn } from '../model/shard-map.ts'
import { eventKey, eventRevision } from '../../../core/model/key-space.ts'
import type { ShardCommands } from './shard-commands.ts'
import type { ShardRouter } from './shard-router.ts'

export interface ShardedWatchOptions {
  readonly world: World
  readonly router: ShardRouter
  readonly commands: ShardCommands
  range(request: RangeRequest, signal: AbortSignal): Promise<RangeReply>
  /** Tells the client of a revision, and answers with the greatest that it has seen. */
  saw(revision: number): number
  ended(): void
}

/** What one shard has changed in the range. */
interface Feed {
  readonly shard: number
  epoch: number
  /** The shard holds a part of the range. Of any other only the past is wanted. */
  isOwner: boolean
  /** All up to here is in `events`, or was delivered. */
  revision: number
  events: WatchEvent[]
  /** No owner, and all of its past is here. */
  isDrained: boolean
  heardAtMs: number
  /** The requests under way: one that waits for events, and one that makes the shard reach a revision. */
  readonly asking: { wait: boolean; reach: boolean }
}

const waitMs = 1_000
const againMs = 50

/**
 * A watch over the shards of a range. Every change is made on exactly one shard, so it follows all that hold or have held a part. It delivers a revision once all of them
 * have passed it, and moves the clocks of the idle ones. It trusts a shard's word only under a map that knows of the shard's last handover.
 */
export class ShardedWatch {
  readonly stream: WatchStream
  readonly #options: ShardedWatchOptions
  readonly #request: WatchRequest
  readonly #range: KeyRange
  readonly #stopped = sharedAbortController()
  readonly #feeds = new Map<number, Feed>()
  #finder: ShardFinder
  #delivered = 0
  /** All feeds are to reach this. */
  #wanted = 0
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
    void this.#persist(async (signal) => {
      const { fromRevision } = this.#request
      const finder = this.#options.router.finder
      // An empty read shows that the caller may read the range, and makes its shards agree on a revision.
      const revision =
        fromRevision === undefined
          ? (await this.#options.range({ ...this.#range, countOnly: true }, signal)).revision
          : fromRevision - 1
      this.#delivered = revision
      this.#reportedAtMs = this.#options.world.clock.monotonicMs()
      this.stream.push({ kind: 'created', revision })
      this.#follow(finder, fromRevision !== undefined)
    })
  }

  /** `mayHaveMissed`: the range may have been on shards that this watch has never followed. */
  #follow(finder: ShardFinder, mayHaveMissed: boolean): void {
    const { map } = (this.#finder = finder)
    const owners = finder.of(this.#range)
    const needsAll = mayHaveMissed && owners.some(({ since }) => since > this.#delivered)
    if (needsAll && this.#delivered < map.forgottenRevision) return this.#resync()
    for (const shard of map.shards) {
      const isOwner = owners.includes(shard)
      const isWanted = isOwner || needsAll
      const feed = this.#feeds.get(shard.id) ?? (isWanted ? this.#addFeed(shard.id) : undefined)
      if (feed !== undefined)
        Object.assign(feed, { epoch: shard.epoch, isOwner, isDrained: feed.isDrained && !isWanted })
    }
    this.#pump()
  }

  #addFeed(shard: number): Feed {
    const asking = { wait: false, reach: false }
    const feed = {
      shard,
      epoch: 0,
      isOwner: false,
      revision: this.#delivered,
      events: [],
      isDrained: false,
      heardAtMs: 0,
      asking,
    }
    this.#feeds.set(shard, feed)
    return feed
  }

  /** Delivers what all feeds have passed, and asks for more. */
  #pump(): void {
    if (this.stream.isEnded || this.#feeds.size === 0) return
    this.#deliver()
    this.#reportProgress()
    if (this.stream.isFull) return
    for (const feed of this.#feeds.values()) {
      if (feed.events.length > 0) continue
      if (feed.isDrained) this.#feeds.delete(feed.shard)
      else this.#ask(feed, feed.isOwner && feed.revision < this.#wanted ? 'reach' : 'wait')
    }
  }

  #deliver(): void {
    const feeds = [...this.#feeds.values()]
    const passed = Math.min(...feeds.filter(({ isDrained }) => !isDrained).map(({ revision }) => revision))
    if (passed <= this.#delivered) return
    this.#delivered = passed
    const events = feeds.flatMap((feed) =>
      feed.events.splice(0, feed.events.findLastIndex((event) => eventRevision(event) <= passed) + 1),
    )
    const last = events.sort(inOrder).at(-1)
    if (last !== undefined) this.stream.push({ kind: 'events', revision: eventRevision(last), events })
  }

  #ask(feed: Feed, how: 'wait' | 'reach'): void {
    if (feed.asking[how]) return
    feed.asking[how] = true
    const { commands, router, world } = this.#options
    const { previous = false, progressMs = waitMs } = this.#request
    void this.#persist(async (signal) => {
      if (this.#feeds.get(feed.shard) !== feed) return
      const until = how === 'reach' ? this.#wanted : 0
      const request = { range: this.#range, after: feed.revision, until, epoch: feed.epoch, previous }
      const wait = feed.isOwner ? Math.ceil(progressMs / Math.ceil(progressMs / waitMs)) : 0
      const changes = await commands
        .ask(feed.shard, { type: 'events', ...request, waitMs: wait }, { signal })
        .then(decodeChanges, unlessForgotten)
      if (this.#feeds.get(feed.shard) !== feed) return
      if (changes === undefined) return this.#resync()
      if (changes.epoch === feed.epoch) this.#take(feed, changes)
      else if (router.finder === this.#finder) {
        await router.refresh({ signal })
        if (shardIn(router.map, feed.shard)?.epoch !== changes.epoch) await pause(world, againMs, signal)
      }
      feed.asking[how] = false
      if (this.#feeds.get(feed.shard) !== feed || router.finder === this.#finder) this.#pump()
      else this.#follow(router.finder, router.map.handovers > this.#finder.map.handovers + 1)
    })
  }

  #take(feed: Feed, { events, revision, more }: ShardChanges): void {
    // Two requests may bring the same events.
    for (const event of events) if (eventRevision(event) > feed.revision) feed.events.push(event)
    feed.revision = Math.max(feed.revision, revision)
    feed.heardAtMs = this.#options.world.clock.monotonicMs()
    feed.isDrained ||= !feed.isOwner && !more
    const last = events.at(-1)
    if (last === undefined) return
    this.#wanted = Math.max(this.#wanted, eventRevision(last))
    this.#options.saw(this.#wanted)
  }

  #resync(): void {
    this.#feeds.clear()
    void this.#persist(async (signal) => {
      const finder = this.#options.router.finder
      const range = (request: RangeRequest) => this.#options.range(request, signal)
      const { revision, kvs } = await readWholeRange({ range }, this.#range)
      this.stream.push({
        kind: 'resync',
        reason: 'compacted',
        fromRevision: this.#delivered + 1,
        revision,
        kvs,
      })
      this.#delivered = revision
      this.#follow(finder, false)
    })
  }

  /** Progress tells that the store still answers, so it needs word from every feed. */
  #reportProgress(): void {
    const { progressMs = Number.POSITIVE_INFINITY } = this.#request
    const nowMs = this.#options.world.clock.monotonicMs()
    if (nowMs - this.#reportedAtMs < 0.9 * progressMs || this.stream.isFull) return
    const feeds = [...this.#feeds.values()]
    if (feeds.some(({ heardAtMs, isDrained }) => heardAtMs <= this.#reportedAtMs && !isDrained)) return
    this.#reportedAtMs = nowMs
    this.stream.push({ kind: 'progress', revision: this.#delivered })
    // A feed that begins in the future has not told of that revision.
    const told = feeds.map(({ revision }) => (revision > this.#delivered ? revision : 0))
    this.#wanted = this.#options.saw(Math.max(this.#wanted, ...told))
  }

  /** Again and again, until it succeeds, the watch ends, or it fails for good. */
  async #persist(work: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const { signal } = this.#stopped
    while (!signal.aborted) {
      try {
        return await work(signal)
      } catch (cause) {
        const error = asAlthingError(cause)
        if (lastingWatchFailures.has(error.code) || error.code === 'internal') return this.stream.fail(error)
        await pause(this.#options.world, againMs, signal)
      }
    }
  }
}

/** The changes are no longer kept, or their shard is no more. */
function unlessForgotten(error: AlthingError): undefined {
  if (error.code !== 'compacted' && error.code !== 'not-found') throw error
}

function inOrder(a: WatchEvent, b: WatchEvent): number {
  return eventRevision(a) - eventRevision(b) || (eventKey(a) < eventKey(b) ? -1 : 1)
}
