import type { KeySpan } from '../../core/base/bytes.ts'
import { flattened } from '../../core/base/flattened.ts'
import type { KeyValue, Operation, OperationReply, Store, TxnReply } from '../../core/contracts/store.ts'
import type { Fence } from '../../core/block/fencing.ts'
import { byCreation, readWholeRange } from '../../core/block/range-pages.ts'
import { FollowedView, type ViewAtRevision } from './followed-view.ts'
import type { WaitQueue, QueueView, QueuePosition } from './wait-queue.ts'
import { readQueue, type WholeQueue } from './queue-reads.ts'

type RangeReply = Extract<OperationReply, { readonly op: 'range' }>

/** Extra keys to read, because a few later parties may sort among the earlier ones. */
const extraKeys = 2
/** The page size when the first read did not reach enough earlier parties. */
const maxPage = 1_000
const hasTurn: QueuePosition = { waitsFor: undefined, turnsAhead: 0, compare: [] }

/** The reads of the transaction that joins a wait queue. They precede its write, so they show only earlier parties. */
export function joinReads(queue: WaitQueue): readonly Operation[] {
  return [
    ...queue.ahead.map((span) => lastKeysOf(queue, span, queue.nearestCount)),
    ...(queue.beside === undefined ? [] : [{ op: 'range', ...queue.beside, countOnly: true } as const]),
    ...limitRead(queue),
  ]
}

/** The wait queue as the replies to {@link joinReads} show it. */
export function joinView(queue: WaitQueue, replies: readonly OperationReply[]): QueueView {
  const ranges = replies as readonly RangeReply[]
  const parties = ranges.slice(0, queue.ahead.length)
  return {
    before: byCreation(flattened(parties, ({ kvs }) => kvs)),
    hasAllBefore: parties.every(({ more }) => !more),
    counts: parties.map(({ count }) => count),
    later: [],
    storedLimit: storedLimitIn(queue, ranges),
  }
}

/**
 * One caller's place in the wait queue of a lock or semaphore. It reads as few keys as it can to find its `position`.
 * A "party" is any holder or waiter. Parties are ordered by create revision (`fence.token` is this one's), and their
 * keys sort only roughly in that order. But no earlier party sorts after the last key at this party's arrival, so its
 * reads end there, however many parties join afterwards.
 */
export class Place {
  readonly queue: WaitQueue
  readonly fence: Fence
  /** The key that sorted last in the queue when this party arrived. */
  readonly lastKeyOnArrival: string | undefined
  readonly #store: Store
  /** The key ranges that contain all earlier parties. */
  readonly #earlierSpans: readonly KeySpan[]
  /** How many keys each of the queue's `ahead` ranges had when this party arrived. */
  readonly #counts: readonly number[]
  /** How many keys the queue had when this party arrived. */
  readonly #queueLength: number
  #position: QueuePosition = hasTurn
  #revision: number
  /** The last view, if a watch can keep it current. See {@link follow}. */
  #followable: ViewAtRevision | undefined

  /** Creates the place from the replies to {@link joinReads}. Rejects if the caller may not join this queue. */
  static async enter(
    store: Store,
    queue: WaitQueue,
    fence: Fence,
    replies: readonly OperationReply[],
  ): Promise<Place> {
    const view = joinView(queue, replies)
    queue.admit?.(view)
    const place = new Place(store, queue, fence, replies as readonly RangeReply[])
    if (!place.updateFrom({ view, revision: fence.token })) await place.refresh()
    return place
  }

  /** Creates the place of a caller that skipped {@link joinReads}, from a read of the whole queue after its write. */
  static async enterInBurst(
    store: Store,
    queue: WaitQueue,
    fence: Fence,
    shared?: WholeQueue,
  ): Promise<Place> {
    const whole = shared ?? (await readQueue(store, queue))
    const count = countBefore(whole, fence)
    let lastKv: KeyValue | undefined
    for (const kv of whole.kvs.slice(0, count)) if (lastKv === undefined || kv.key > lastKv.key) lastKv = kv
    // Stands in for the reply that `joinReads` would have had.
    const reply = { op: 'range', kvs: lastKv ? [lastKv] : [], count, more: false } as const
    const place = new Place(store, queue, fence, [reply])
    // `admit` goes by the earliest party alone.
    const before = count > 0 ? whole.kvs.slice(0, 1) : []
    const { storedLimit } = whole
    queue.admit?.({ before, hasAllBefore: count <= 1, counts: [count], later: [], storedLimit })
    await place.refresh(whole)
    return place
  }

  private constructor(store: Store, queue: WaitQueue, fence: Fence, ranges: readonly RangeReply[]) {
    const lastKeys = queue.ahead.map((_, i) => ranges[i]?.kvs[0]?.key)
    this.queue = queue
    this.fence = fence
    this.lastKeyOnArrival = lastKeys.find((key) => key !== undefined)
    this.#store = store
    this.#earlierSpans = queue.ahead.flatMap(({ key }, i) =>
      lastKeys[i] === undefined ? [] : [{ key, end: `${lastKeys[i]}\u0000` }],
    )
    this.#counts = ranges.slice(0, queue.ahead.length).map(({ count }) => count)
    this.#queueLength = ranges.reduce((sum, { count }) => sum + count, 0)
    this.#revision = fence.token
  }

  get position(): QueuePosition {
    return this.#position
  }

  /** The revision at which `position` was determined. */
  get revision(): number {
    return this.#revision
  }

  /** Call it when the only party that this one waited for has left. */
  takeTurn(): void {
    this.#position = hasTurn
  }

  /** Determines the position again, from `whole` or from as small a read as possible. */
  async refresh(whole?: WholeQueue): Promise<void> {
    const nearest =
      whole === undefined
        ? await this.#readNearest()
        : { view: this.#nearestOf(whole), revision: whole.revision }
    if (!this.updateFrom(nearest)) this.updateFrom(await this.#readAll(whole))
  }

  /** Determines the position from this view. Returns false, and changes nothing, if the view is too small. */
  updateFrom(snapshot: ViewAtRevision): boolean {
    const position = this.queue.position(snapshot.view, this.fence)
    if (position === undefined) return false
    const { span, isSemaphore } = this.queue
    const watchesWholeQueue = position.waitsFor?.key === span.key && position.waitsFor.end === span.end
    this.#position = position
    this.#revision = snapshot.revision
    this.#followable = isSemaphore && watchesWholeQueue && snapshot.view.hasAllBefore ? snapshot : undefined
    return true
  }

  /** A view that follows the watch. `undefined` unless the watched events show everything that a read would. */
  follow(): FollowedView | undefined {
    return this.#followable && new FollowedView(this.queue, this.fence, this.#followable)
  }

  /** How many turns come before this party's. It reads the whole queue only if the number may exceed `max`. */
  async turnsAhead(max: number): Promise<number> {
    const { turnsAhead } = this.#position
    if (turnsAhead > max || this.#queueLength <= max) return turnsAhead
    const { view } = await this.#readAll()
    return (this.queue.position(view, this.fence) as QueuePosition).turnsAhead
  }

  async #readAll(whole?: WholeQueue): Promise<ViewAtRevision> {
    const { span, isSemaphore, limitKey } = this.queue
    const { revision, kvs } =
      whole ?? (await readWholeRange(this.#store, { ...span, keysOnly: !isSemaphore }))
    const view = {
      before: byCreation(kvs.filter((kv) => this.#isBefore(kv))),
      hasAllBefore: true,
      counts: this.#counts,
      later: kvs.filter((kv) => !this.#isBefore(kv)),
      storedLimit: kvs.find(({ key }) => key === limitKey),
    }
    return { view, revision }
  }

  /** Takes only the closest earlier parties, since it would be slow for each waiter of a long queue to scan it all. */
  #nearestOf(whole: WholeQueue): QueueView {
    const { kvs } = whole
    const count = countBefore(whole, this.fence)
    const hasAllBefore = count <= this.queue.nearestCount
    return {
      before: kvs.slice(Math.max(0, count - this.queue.nearestCount), count),
      hasAllBefore,
      counts: this.#counts,
      later: hasAllBefore ? kvs.slice(count) : undefined,
      storedLimit: whole.storedLimit,
      whole: hasAllBefore ? kvs : undefined,
    }
  }

  /** Reads the closest earlier parties. For a semaphore, it also reads the first later ones. */
  async #readNearest(): Promise<ViewAtRevision> {
    const { queue } = this
    const limit = queue.nearestCount + extraKeys
    const laterSpan = { key: this.#earlierSpans.at(-1)?.end ?? queue.span.key, end: queue.span.end }
    const { revision, replies } = await this.#read([
      ...this.#earlierSpans.map((span) => ({ ...lastKeysOf(queue, span, limit), skipCount: true })),
      ...(queue.isSemaphore ? [{ op: 'range', ...laterSpan, limit, skipCount: true } as const] : []),
      ...limitRead(queue),
    ])
    const ranges = replies as readonly RangeReply[]
    const parts = await Promise.all(
      this.#earlierSpans.map((span, i) => this.#nearestIn(span, ranges[i] as RangeReply)),
    )
    const nearestKvs = parts.flatMap(({ kvs }) => kvs)
    const laterKeys = queue.isSemaphore ? ranges[this.#earlierSpans.length] : undefined
    const hasAllBefore = parts.every(({ isAll }) => isAll)
    const view = {
      before: byCreation(nearestKvs.filter((kv) => this.#isBefore(kv))),
      hasAllBefore,
      counts: this.#counts,
      later:
        hasAllBefore && laterKeys?.more === false
          ? [...nearestKvs, ...laterKeys.kvs].filter((kv) => !this.#isBefore(kv))
          : undefined,
      storedLimit: storedLimitIn(queue, ranges),
    }
    return { view, revision }
  }

  /** Any replica that has this party's key also has all earlier parties that remain. So the read needs no quorum. */
  async #read(then: readonly Operation[]): Promise<TxnReply> {
    const reply = await this.#store.txn({ then }, { consistency: 'serializable' })
    return reply.revision < this.fence.token ? await this.#store.txn({ then }) : reply
  }

  /** Reads further pages while later parties fill them. Earlier parties can only leave, so none is missed. */
  async #nearestIn(
    span: KeySpan,
    first: RangeReply,
  ): Promise<{ readonly kvs: readonly KeyValue[]; readonly isAll: boolean }> {
    const kvs = [...first.kvs]
    for (let { more } = first; more;) {
      if (kvs.filter((kv) => this.#isBefore(kv)).length >= this.queue.nearestCount)
        return { kvs, isAll: false }
      const unread = { key: span.key, end: kvs.at(-1)?.key ?? '' }
      const { op: _, ...next } = lastKeysOf(this.queue, unread, maxPage)
      const page = await this.#store.range({ ...next, skipCount: true })
      kvs.push(...page.kvs)
      more = page.more
    }
    return { kvs, isAll: true }
  }

  #isBefore({ createRevision }: KeyValue): boolean {
    return createRevision < this.fence.token
  }
}

function countBefore({ kvs }: WholeQueue, { token }: Fence): number {
  return kvs.findLastIndex(({ createRevision }) => createRevision < token) + 1
}

function lastKeysOf({ isSemaphore }: WaitQueue, span: KeySpan, limit: number) {
  return { op: 'range', ...span, order: 'descending', limit, keysOnly: !isSemaphore } as const
}

function limitRead({ limitKey }: WaitQueue): readonly Operation[] {
  return limitKey === undefined ? [] : [{ op: 'range', key: limitKey }]
}

function storedLimitIn({ limitKey }: WaitQueue, ranges: readonly RangeReply[]): KeyValue | undefined {
  return limitKey === undefined ? undefined : ranges.at(-1)?.kvs[0]
}
