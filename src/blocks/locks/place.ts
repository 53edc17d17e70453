import type { KeySpan } from '../../core/base/bytes.ts'
import { flattened } from '../../core/base/flattened.ts'
import type { KeyValue, Operation, OperationReply, Store, TxnReply } from '../../core/contracts/store.ts'
import type { Fence } from '../../core/block/fencing.ts'
import { byCreation, readWholeRange } from '../../core/block/range-pages.ts'
import { FollowedView, type Sighting } from './followed-view.ts'
import type { Line, LineView, Standing } from './line.ts'
import { readLine, type WholeLine } from './line-reads.ts'

type Found = Extract<OperationReply, { readonly op: 'range' }>

/** Room in a read for later ones whose names sort among those before. */
const strangersExpected = 2
const maxPage = 1_000
const theTurn: Standing = { waitsFor: undefined, turnsAhead: 0, compare: [] }

/** Part of the transaction that enters the line, before the own key is put: so it shows those who came before, and nobody else. */
export function entryReads(line: Line): readonly Operation[] {
  return [
    ...line.ahead.map((span) => lastOf(line, span, line.nearest)),
    ...(line.beside === undefined ? [] : [{ op: 'range', ...line.beside, countOnly: true } as const]),
    ...settingRead(line),
  ]
}

/** The line as the replies to {@link entryReads} show it. */
export function entryView(line: Line, replies: readonly OperationReply[]): LineView {
  const found = replies as readonly Found[]
  const parties = found.slice(0, line.ahead.length)
  return {
    before: byCreation(flattened(parties, ({ kvs }) => kvs)),
    hasAllBefore: parties.every(({ more }) => !more),
    counts: parties.map(({ count }) => count),
    later: [],
    setting: settingIn(line, found),
  }
}

/**
 * The own place in one line. Nobody who came before has a name past the last one that was there, so what is read later ends there: the line behind
 * costs nothing, however long it grows.
 */
export class Place {
  readonly line: Line
  readonly fence: Fence
  /** The last name in the line when this place was taken. */
  readonly lastName: string | undefined
  readonly #store: Store
  readonly #spans: readonly KeySpan[]
  readonly #counts: readonly number[]
  /** How many were in the line. */
  readonly #lineCount: number
  #standing: Standing = theTurn
  #revision: number
  #followable: Sighting | undefined

  /** `replies` are those to {@link entryReads}. Rejects with what speaks against standing here. */
  static async enter(
    store: Store,
    line: Line,
    fence: Fence,
    replies: readonly OperationReply[],
  ): Promise<Place> {
    const view = entryView(line, replies)
    line.admit?.(view)
    const place = new Place(store, line, fence, replies as readonly Found[])
    if (!place.judge({ view, revision: fence.token })) await place.look()
    return place
  }

  /** Enters a line of one span without {@link entryReads}. `shared` was read after the own key was put. */
  static async enterUnread(store: Store, line: Line, fence: Fence, shared?: WholeLine): Promise<Place> {
    const whole = shared ?? (await readLine(store, line))
    const count = countBefore(whole, fence)
    let [last] = count === 0 ? [] : whole.kvs
    for (let i = 1; i < count; i++)
      if ((whole.kvs[i] as KeyValue).key > (last as KeyValue).key) last = whole.kvs[i]
    const place = new Place(store, line, fence, [
      { op: 'range', kvs: last ? [last] : [], count, more: false },
    ])
    const first = whole.kvs.slice(0, Math.min(count, 1))
    line.admit?.({
      before: first,
      hasAllBefore: count <= 1,
      counts: [count],
      later: [],
      setting: whole.setting,
    })
    await place.look(whole)
    return place
  }

  private constructor(store: Store, line: Line, fence: Fence, found: readonly Found[]) {
    const last = line.ahead.map((_, i) => found[i]?.kvs[0]?.key)
    this.line = line
    this.fence = fence
    this.lastName = last.find((key) => key !== undefined)
    this.#store = store
    this.#spans = line.ahead.flatMap(({ key }, i) =>
      last[i] === undefined ? [] : [{ key, end: `${last[i]}\u0000` }],
    )
    this.#counts = found.slice(0, line.ahead.length).map(({ count }) => count)
    this.#lineCount = found.reduce((sum, { count }) => sum + count, 0)
    this.#revision = fence.token
  }

  get standing(): Standing {
    return this.#standing
  }

  /** Of what the standing rests on. */
  get revision(): number {
    return this.#revision
  }

  /** The one that was waited for has gone, and was the only one. */
  takeTurn(): void {
    this.#standing = theTurn
  }

  /** Reads as much of the line as it takes to tell the standing, unless it is given. */
  async look(whole?: WholeLine): Promise<void> {
    const nearest =
      whole === undefined
        ? await this.#readNearest()
        : { view: this.#nearestOf(whole), revision: whole.revision }
    if (!this.judge(nearest)) this.judge(await this.#readAll(whole))
  }

  /** False, and changes nothing, if the view does not tell the standing. */
  judge(sighting: Sighting): boolean {
    const standing = this.line.standing(sighting.view, this.fence)
    if (standing === undefined) return false
    const { span, areManyServed } = this.line
    const hearsAll = standing.waitsFor?.key === span.key && standing.waitsFor.end === span.end
    this.#standing = standing
    this.#revision = sighting.revision
    this.#followable = areManyServed && hearsAll && sighting.view.hasAllBefore ? sighting : undefined
    return true
  }

  /** `undefined` unless the events that this place waits for tell all that a look would. */
  follow(): FollowedView | undefined {
    return this.#followable && new FollowedView(this.line, this.fence, this.#followable)
  }

  /** How many turns come before the own one. Exact only where that is more than `max`. */
  async turnsAhead(max: number): Promise<number> {
    const { turnsAhead } = this.#standing
    if (turnsAhead > max || this.#lineCount <= max) return turnsAhead
    const { view } = await this.#readAll()
    return (this.line.standing(view, this.fence) as Standing).turnsAhead
  }

  async #readAll(whole?: WholeLine): Promise<Sighting> {
    const { span, areManyServed, setting } = this.line
    const { revision, kvs } =
      whole ?? (await readWholeRange(this.#store, { ...span, keysOnly: !areManyServed }))
    const view = {
      before: byCreation(kvs.filter((kv) => this.#isBefore(kv))),
      hasAllBefore: true,
      counts: this.#counts,
      later: kvs.filter((kv) => !this.#isBefore(kv)),
      setting: kvs.find(({ key }) => key === setting),
    }
    return { view, revision }
  }

  /** Each waiter of a long line would take too long to go through all of it. */
  #nearestOf(whole: WholeLine): LineView {
    const { kvs } = whole
    const count = countBefore(whole, this.fence)
    const hasAllBefore = count <= this.line.nearest
    return {
      before: kvs.slice(Math.max(0, count - this.line.nearest), count),
      hasAllBefore,
      counts: this.#counts,
      later: hasAllBefore ? kvs.slice(count) : undefined,
      setting: whole.setting,
      whole: hasAllBefore ? kvs : undefined,
    }
  }

  /** The last ones before this place, and the first ones after all of those where the line asks for them. */
  async #readNearest(): Promise<Sighting> {
    const { line } = this
    const limit = line.nearest + strangersExpected
    const behind = { key: this.#spans.at(-1)?.end ?? line.span.key, end: line.span.end }
    const { revision, replies } = await this.#read([
      ...this.#spans.map((span) => ({ ...lastOf(line, span, limit), skipCount: true })),
      ...(line.areManyServed ? [{ op: 'range', ...behind, limit, skipCount: true } as const] : []),
      ...settingRead(line),
    ])
    const found = replies as readonly Found[]
    const parts = await Promise.all(this.#spans.map((span, i) => this.#nearestIn(span, found[i] as Found)))
    const read = parts.flatMap(({ kvs }) => kvs)
    const next = line.areManyServed ? found[this.#spans.length] : undefined
    const hasAllBefore = parts.every(({ isAll }) => isAll)
    const view = {
      before: byCreation(read.filter((kv) => this.#isBefore(kv))),
      hasAllBefore,
      counts: this.#counts,
      later:
        hasAllBefore && next?.more === false
          ? [...read, ...next.kvs].filter((kv) => !this.#isBefore(kv))
          : undefined,
      setting: settingIn(line, found),
    }
    return { view, revision }
  }

  /**
   * Any member's copy will do that has the own key: it has all who came before, but for those who have left. So no quorum is asked.
   */
  async #read(then: readonly Operation[]): Promise<TxnReply> {
    const reply = await this.#store.txn({ then }, { consistency: 'serializable' })
    return reply.revision < this.fence.token ? await this.#store.txn({ then }) : reply
  }

  /** Reads on where later ones are in the way. Those before only vanish: whoever is not on a later page any more has left. */
  async #nearestIn(
    span: KeySpan,
    first: Found,
  ): Promise<{ readonly kvs: readonly KeyValue[]; readonly isAll: boolean }> {
    const kvs = [...first.kvs]
    for (let { more } = first; more; ) {
      if (kvs.filter((kv) => this.#isBefore(kv)).length >= this.line.nearest) return { kvs, isAll: false }
      const { op: _, ...next } = lastOf(this.line, { key: span.key, end: kvs.at(-1)?.key ?? '' }, maxPage)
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

function countBefore({ kvs }: WholeLine, { token }: Fence): number {
  return kvs.findLastIndex(({ createRevision }) => createRevision < token) + 1
}

function lastOf({ areManyServed }: Line, span: KeySpan, limit: number) {
  return { op: 'range', ...span, order: 'descending', limit, keysOnly: !areManyServed } as const
}

function settingRead({ setting }: Line): readonly Operation[] {
  return setting === undefined ? [] : [{ op: 'range', key: setting }]
}

function settingIn({ setting }: Line, found: readonly Found[]): KeyValue | undefined {
  return setting === undefined ? undefined : found.at(-1)?.kvs[0]
}
