import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { sortable } from '../actor-keys.ts'
import type { ActorList } from '../collection-types.ts'
import type { Write } from '../storage/write.ts'
import { checkReadBytes, decode, type Draft, type Pending } from './draft.ts'
import { joinParts, maxLargeBytes, putParts, referenceIn } from './large-items.ts'

/** The positions of the first item, of the next to come, and of the last one stored in parts. None is reused. */
type Bounds = readonly [first: number, next: number, lastLarge?: number]

/** An actor's list, as one method sees it: a record of the bounds, and a key for each item. Reads use exact ranges. */
export class StoredList<Item> implements ActorList<Item>, Pending {
  readonly recordKey: string
  readonly #draft: Draft
  readonly #description: string
  readonly #name: string
  #largeBytes = 0
  #pushed: Uint8Array[] = []
  /** How many of the last stored items remain after this method's `keepLast`. */
  #keptCount = Infinity

  constructor(draft: Draft, name: string) {
    this.#draft = draft
    this.#name = name
    this.#description = `the list '${name}'`
    this.recordKey = draft.key(`list\t${name}\t`)
  }

  push(...items: readonly Item[]): void {
    const limits = { valueBytesMax: maxLargeBytes }
    const values = items.map((item) => this.#draft.encode(`an item of ${this.#description}`, item, limits))
    let bytes = this.#largeBytes
    for (const value of values) if (this.#isLarge(value)) bytes += value.length
    if (bytes > maxLargeBytes)
      throw refusal(
        'too-large',
        `one call can add ${maxLargeBytes} bytes to ${this.#description}, not ${bytes}`,
      )
    this.#change()
    this.#largeBytes = bytes
    this.#pushed.push(...values)
  }

  keepLast(count: number): void {
    wholeNumber('count', count, 0, Number.MAX_SAFE_INTEGER)
    this.#change()
    this.#pushed = this.#pushed.slice(Math.max(0, this.#pushed.length - count))
    this.#keptCount = Math.min(this.#keptCount, count - this.#pushed.length)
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
    const from = position(start)
    const to = position(end)
    const range = { key: this.#keyAt(from), end: this.#keyAt(Math.min(to, next)) }
    const stored = range.key < range.end ? await this.#draft.read(range) : []
    const unstored = pushed.slice(Math.max(0, from - next), Math.max(0, to - next))
    return [...(await this.#joinLargeItems(stored)), ...unstored].map((value) => decode<Item>(value))
  }

  /** Turns this method's changes into keys: deletes the dropped items, puts the new ones, and updates the bounds. */
  apply(record: unknown, write: Write): void {
    const [oldFirst, next, oldLastLarge = -1] = (record ?? [0, 0]) as Bounds
    const first = Math.max(oldFirst, next - this.#keptCount)
    // Writes without ranges can be merged, which keeps a capped list fast.
    if (first === oldFirst + 1) write.put(this.#keyAt(oldFirst), undefined)
    else if (first > oldFirst) write.clear({ key: this.#keyAt(oldFirst), end: this.#keyAt(first) })
    if (first > oldFirst && oldLastLarge >= oldFirst)
      write.clear({ key: this.#partsAt(0), end: this.#partsAt(first) })
    let position = next
    let lastLarge = oldLastLarge
    for (const value of this.#pushed) {
      const isLarge = this.#isLarge(value)
      if (isLarge) lastLarge = position
      const stored = isLarge ? putParts(this.#draft, write, this.#partsAt(position), value) : value
      write.put(this.#keyAt(position++), stored)
    }
    const bounds: Bounds = lastLarge < first ? [first, position] : [first, position, lastLarge]
    this.#draft.putRecord(write, this.recordKey, bounds)
  }

  async #joinLargeItems(kvs: readonly KeyValue[]): Promise<Uint8Array[]> {
    checkReadBytes(kvs.reduce((sum, { value }) => sum + (referenceIn(value)?.bytes ?? value.length), 0))
    const values: Uint8Array[] = []
    for (const { key, value } of kvs) {
      const reference = referenceIn(value)
      const position = Number.parseInt(key.slice(this.recordKey.length), 36)
      const whole = reference ? await joinParts(this.#draft, this.#partsAt(position), reference) : value
      if (whole !== undefined) values.push(whole)
    }
    return values
  }

  #isLarge({ length }: Uint8Array): boolean {
    return length > this.#draft.silo.limits.valueBytesMax
  }

  #partsAt(position: number): string {
    return this.#draft.key(`parts\t${this.#name}\t${sortable(position)}`)
  }

  async #snapshot() {
    if (this.#draft.owner.changes()?.clears(this.recordKey) === true) return { first: 0, next: 0, pushed: [] }
    const pushed = [...this.#pushed]
    const kept = this.#keptCount
    const [first, next] = ((await this.#draft.record(this.recordKey)) ?? [0, 0]) as Bounds
    return { first: Math.max(first, next - kept), next, pushed }
  }

  #change(): void {
    this.#draft.changeCollection(this.#description)
    this.#draft.pending.add(this)
  }

  #keyAt(position: number): string {
    return this.recordKey + sortable(position)
  }
}

function assertIndex(field: string, index: number): void {
  if (!Number.isInteger(index) && index !== Infinity) throw invalidArgument(field, index, 'an integer')
}
