import type { KeySpan } from '../../core/base/bytes.ts'
import { flattened } from '../../core/base/flattened.ts'
import type { KeyValue, Operation, OperationReply, Store, TxnReply } from '../../core/contracts/store.ts'
import type { Fence } from '../../core/block/fencing.ts'
import { byCreation, readWholeRange } from '../../core/block/range-pages.ts'
import { FollowedView, type Sighting } from './followed-view.ts'
import type { WaitQueue, QueueView, Standing } from './line.ts'
import { readQueue, type WholeQueue } from './line-reads.ts'

type RangeReply = Extract<OperationReply, { readonly op: 'range' }>

/** Extra keys to read, because a few later parties may sort among the earlier ones. */
const extraKeys = 2
const maxPage = 1_000
const hasTurn: Standing = { waitsFor: undefined, turnsAhead: 0, compare: [] }

/** The reads of the transaction that joins a wait queue. They precede its write, so they show only earlier parties. */
export function entryReads(queue: WaitQueue): readonly Operation[] {
  return [
    ...queue.ahead.map((span) => lastOf(queue, span, queue.nearest)),
    ...(queue.beside === undefined ? [] : [{ op: 'range', ...queue.beside, countOnly: true } as const]),
    ...settingRead(queue),
  ]
}

/** The wait queue as the replies to {@link entryReads} show it. */
export function entryView(queue: WaitQueue, replies: readonly OperationReply[]): QueueView {
  const ranges = replies as readonly RangeReply[]
  const parties = ranges.slice(0, queue.ahead.length)
  return {
    before: byCreation(flattened(parties, ({ kvs }) => kvs)),
    hasAllBefore: parties.every(({ more }) => !more),
    counts: parties.map(({ count }) => count),
    later: [],
    setting: settingIn(queue, ranges),
  }
}

/**
 * One party's place in one wait queue. It reads the queue to find the party's position. Earlier parties sort no later
 * than the last key at its arrival, so its reads end there, however many parties join afterwards.
 */
export class Place {
  readonly queue: WaitQueue
  readonly fence: Fence
  /** The last key in the queue when this party arrived. */
  readonly lastName: string | undefined
  readonly #store: Store
  readonly #spans: readonly KeySpan[]
  readonly #counts: readonly number[]
  /** How many keys the queue had when this party arrived. */
  readonly #queueLength: number
  #standing: Standing = hasTurn
  #revision: number
  #followable: Sighting | undefined

  /** Creates the place from the replies to {@link entryReads}. Rejects if the caller may not join this queue. */
  static async enter(
    store: Store,
    queue: WaitQueue,
    fence: Fence,
    replies: readonly OperationReply[],
  ): Promise<Place> {
    const view = entryView(queue, replies)
    queue.admit?.(view)
    const place = new Place(store, queue, fence, replies as readonly RangeReply[])
    if (!place.judge({ view, revision: fence.token })) await place.look()
    return place
  }

  /** Creates a place without {@link entryReads}, in a queue of one range. `shared` was read after the party's write. */
  static async enterUnread(
    store: Store,
    queue: WaitQueue,
    fence: Fence,
    shared?: WholeQueue,
  ): Promise<Place> {
    const whole = shared ?? (await readQueue(store, queue))
    const count = countBefore(whole, fence)
    let [last] = count === 0 ? [] : whole.kvs
    for (let i = 1; i < count; i++)
      if ((whole.kvs[i] as KeyValue).key > (last as KeyValue).key) last = whole.kvs[i]
    const place = new Place(store, queue, fence, [
      { op: 'range', kvs: last ? [last] : [], count, more: false },
    ])
    const first = whole.kvs.slice(0, Math.min(count, 1))
    queue.admit?.({
      before: first,
      hasAllBefore: count <= 1,
      counts: [count],
      later: [],
      setting: whole.setting,
    })
    await place.look(whole)
    return place
  }

  private constructor(store: Store, queue: WaitQueue, fence: Fence, ranges: readonly RangeReply[]) {
    const last = queue.ahead.map((_, i) => ranges[i]?.kvs[0]?.key)
    this.queue = queue
    this.fence = fence
    this.lastName = last.find((key) => key !== undefined)
    this.#store = store
    this.#spans = queue.ahead.flatMap(({ key }, i) =>
      last[i] === undefined ? [] : [{ key, end: `${last[i]}\u0000` }],
    )
    this.#counts = ranges.slice(0, queue.ahead.length).map(({ count }) => count)
    this.#queueLength = ranges.reduce((sum, { count }) => sum + count, 0)
    this.#revision = fence.token
  }

  get standing(): Standing {
    return this.#standing
  }

  /** The revision at which `standing` was determined. */
  get revision(): number {
    return this.#revision
  }

  /** Call it when the only party that this one waited for has left. */
  takeTurn(): void {
    this.#standing = hasTurn
  }

  /** Determines the position again, from `whole` or from as small a read as possible. */
  async look(whole?: WholeQueue): Promise<void> {
    const nearest =
      whole === undefined
        ? await this.#readNearest()
        : { view: this.#nearestOf(whole), revision: whole.revision }
    if (!this.judge(nearest)) this.judge(await this.#readAll(whole))
  }

  /** Determines the position from this view. Returns false, and changes nothing, if the view is too small. */
  judge(sighting: Sighting): boolean {
    const standing = this.queue.standing(sighting.view, this.fence)
    if (standing === undefined) return false
    const { span, hasManyHolders } = this.queue
    const hearsAll = standing.waitsFor?.key === span.key && standing.waitsFor.end === span.end
    this.#standing = standing
    this.#revision = sighting.revision
    this.#followable = hasManyHolders && hearsAll && sighting.view.hasAllBefore ? sighting : undefined
    return true
  }

  /** A view that follows the watch. `undefined` unless the watched events show everything that a read would. */
  follow(): FollowedView | undefined {
    return this.#followable && new FollowedView(this.queue, this.fence, this.#followable)
  }

  /** How many turns come before this party's. It reads the whole queue only if the number may exceed `max`. */
  async turnsAhead(max: number): Promise<number> {
    const { turnsAhead } = this.#standing
    if (turnsAhead > max || this.#queueLength <= max) return turnsAhead
    const { view } = await this.#readAll()
    return (this.queue.standing(view, this.fence) as Standing).turnsAhead
  }

  async #readAll(whole?: WholeQueue): Promise<Sighting> {
    const { span, hasManyHolders, setting } = this.queue
    const { revision, kvs } =
      whole ?? (await readWholeRange(this.#store, { ...span, keysOnly: !hasManyHolders }))
    const view = {
      before: byCreation(kvs.filter((kv) => this.#isBefore(kv))),
      hasAllBefore: true,
      counts: this.#counts,
      later: kvs.filter((kv) => !this.#isBefore(kv)),
      setting: kvs.find(({ key }) => key === setting),
    }
    return { view, revision }
  }

  /** Takes only the closest earlier parties, since it would be slow for each waiter of a long queue to scan it all. */
  #nearestOf(whole: WholeQueue): QueueView {
    const { kvs } = whole
    const count = countBefore(whole, this.fence)
    const hasAllBefore = count <= this.queue.nearest
    return {
      before: kvs.slice(Math.max(0, count - this.queue.nearest), count),
      hasAllBefore,
      counts: this.#counts,
      later: hasAllBefore ? kvs.slice(count) : undefined,
      setting: whole.setting,
      whole: hasAllBefore ? kvs : undefined,
    }
  }

  /** Reads the closest earlier parties. For a semaphore, it also reads the first later ones. */
  async #readNearest(): Promise<Sighting> {
    const { queue } = this
    const limit = queue.nearest + extraKeys
    const behind = { key: this.#spans.at(-1)?.end ?? queue.span.key, end: queue.span.end }
    const { revision, replies } = await this.#read([
      ...this.#spans.map((span) => ({ ...lastOf(queue, span, limit), skipCount: true })),
      ...(queue.hasManyHolders ? [{ op: 'range', ...behind, limit, skipCount: true } as const] : []),
      ...settingRead(queue),
    ])
    const ranges = replies as readonly RangeReply[]
    const parts = await Promise.all(
      this.#spans.map((span, i) => this.#nearestIn(span, ranges[i] as RangeReply)),
    )
    const read = parts.flatMap(({ kvs }) => kvs)
    const next = queue.hasManyHolders ? ranges[this.#spans.length] : undefined
    const hasAllBefore = parts.every(({ isAll }) => isAll)
    const view = {
      before: byCreation(read.filter((kv) => this.#isBefore(kv))),
      hasAllBefore,
      counts: this.#counts,
      later:
        hasAllBefore && next?.more === false
          ? [...read, ...next.kvs].filter((kv) => !this.#isBefore(kv))
          : undefined,
      setting: settingIn(queue, ranges),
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
    for (let { more } = first; more; ) {
      if (kvs.filter((kv) => this.#isBefore(kv)).length >= this.queue.nearest) return { kvs, isAll: false }
      const { op: _, ...next } = lastOf(this.queue, { key: span.key, end: kvs.at(-1)?.key ?? '' }, maxPage)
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

function lastOf({ hasManyHolders }: WaitQueue, span: KeySpan, limit: number) {
  return { op: 'range', ...span, order: 'descending', limit, keysOnly: !hasManyHolders } as const
}

function settingRead({ setting }: WaitQueue): readonly Operation[] {
  return setting === undefined ? [] : [{ op: 'range', key: setting }]
}

function settingIn({ setting }: WaitQueue, ranges: readonly RangeReply[]): KeyValue | undefined {
  return setting === undefined ? undefined : ranges.at(-1)?.kvs[0]
}
