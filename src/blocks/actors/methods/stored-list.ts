import { invalidArgument } from '../../../core/contracts/errors.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { sortable } from '../actor-keys.ts'
import type { ActorList } from '../collection-types.ts'
import type { Write } from '../storage/write.ts'
import { decode, type Draft, type Pending } from './draft.ts'

/** The positions of the first item and of the next one to come. Positions are never reused. */
type Bounds = readonly [first: number, next: number]

/** A record with the bounds, and one key for each item. Every read names its exact range, so no engine scans the rest. */
export class StoredList<Item> implements ActorList<Item>, Pending {
  readonly recordKey: string
  readonly #draft: Draft
  readonly #what: string
  #pushed: Uint8Array[] = []
  /** How many of the last stored items remain. */
  #kept = Infinity

  constructor(draft: Draft, name: string) {
    this.#draft = draft
    this.#what = `the list '${name}'`
    this.recordKey = draft.key(`list\t${name}\t`)
  }

  push(...items: readonly Item[]): void {
    const values = items.map((item) => this.#draft.encode(`an item of ${this.#what}`, item))
    this.#change()
    this.#pushed.push(...values)
  }

  keepLast(count: number): void {
    wholeNumber('count', count, 0, Number.MAX_SAFE_INTEGER)
    this.#change()
    this.#pushed = this.#pushed.slice(Math.max(0, this.#pushed.length - count))
    this.#kept = Math.min(this.#kept, count - this.#pushed.length)
  }

  clear(): void {
    this.keepLast(0)
  }

  async length(): Promise<number> {
    const { first, next, pushed } = await this.#snapshot()
    return next - first + pushed.length
  }

  async at(index: number): Promise<Item | undefined> {
    assertIndex('index', index)
    return (await this.slice(index, index === -1 ? undefined : index + 1))[0]
  }

  async slice(start = 0, end = Infinity): Promise<Item[]> {
    assertIndex('start', start)
    assertIndex('end', end)
    const { first, next, pushed } = await this.#snapshot()
    const length = next - first + pushed.length
    const position = (index: number): number =>
      first + Math.max(0, Math.min(length, index < 0 ? length + index : index))
    const [from, to] = [position(start), position(end)]
    const range = { key: this.#keyAt(from), end: this.#keyAt(Math.min(to, next)) }
    const stored = range.key < range.end ? await this.#draft.read(range) : []
    const own = pushed.slice(Math.max(0, from - next), Math.max(0, to - next))
    return [...stored.map(({ value }) => value), ...own].map((value) => decode<Item>(value))
  }

  apply(record: unknown, write: Write): void {
    const [before, next] = (record ?? [0, 0]) as Bounds
    const first = Math.max(before, next - this.#kept)
    // Writes without ranges can be merged, which keeps a capped list fast.
    if (first === before + 1) write.put(this.#keyAt(before), undefined)
    else if (first > before) write.clear({ key: this.#keyAt(before), end: this.#keyAt(first) })
    for (const [index, value] of this.#pushed.entries()) write.put(this.#keyAt(next + index), value)
    this.#draft.putRecord(write, this.recordKey, [first, next + this.#pushed.length] satisfies Bounds)
  }

  async #snapshot() {
    if (this.#draft.owner.changes()?.clears(this.recordKey) === true) return { first: 0, next: 0, pushed: [] }
    const [pushed, kept] = [[...this.#pushed], this.#kept]
    const [first, next] = ((await this.#draft.record(this.recordKey)) ?? [0, 0]) as Bounds
    return { first: Math.max(first, next - kept), next, pushed }
  }

  #change(): void {
    this.#draft.changeCollection(this.#what)
    this.#draft.pending.add(this)
  }

  #keyAt(position: number): string {
    return this.recordKey + sortable(position)
  }
}

function assertIndex(field: string, index: number): void {
  if (!Number.isInteger(index) && index !== Infinity) throw invalidArgument(field, index, 'an integer')
}
