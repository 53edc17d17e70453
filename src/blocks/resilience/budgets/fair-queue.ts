// Self-clocked fair queuing (Golestani, 1994): each key's next call is tagged with its virtual finish time.
import { Heap } from '../../../core/base/heap.ts'
import { type Amounts, minus, nothing, plus } from './amounts.ts'

export interface Waiter {
  readonly key: string
  readonly priority: number
  /** Within a key, older work goes first. */
  readonly sinceMs: number
  readonly cost: Amounts
  /** The share of the budget that the call takes. */
  readonly weight: number
}

type Entry<Item> = { readonly item: Item; readonly sequence: number }

const isOlder = (a: Entry<Waiter>, b: Entry<Waiter>): boolean =>
  (a.item.sinceMs - b.item.sinceMs || a.sequence - b.sequence) < 0

/** One key's waiters of one priority. */
interface Lane<Item> {
  readonly key: string
  readonly level: Level<Item>
  readonly entries: Heap<Entry<Item>>
  size: number
  /** The virtual time that the key has used. `tag` adds its next call's weight, and the lowest tag goes first. */
  served: number
  tag: number
  sequence: number
}

/** All lanes of one priority. */
interface Level<Item> {
  readonly priority: number
  readonly lanes: Map<string, Lane<Item>>
  /** The tag of the last call that was served. */
  time: number
}

/** The calls that wait for a budget. Higher priorities go first; within one, keys take turns by cost. Pure. */
export class FairQueue<Item extends Waiter> {
  /** The total cost of all waiters. */
  total = nothing
  /** For each key that also waits elsewhere, its number of processes. Its turns here are divided by that. */
  spread: ReadonlyMap<string, number> = new Map()
  readonly #waiting = new Set<Item>()
  readonly #levels = new Map<number, Level<Item>>()
  readonly #lanes = new Heap<Lane<Item>>(
    (a, b) => (b.level.priority - a.level.priority || a.tag - b.tag || a.sequence - b.sequence) < 0,
  )
  #sequence = 0

  get waiters(): ReadonlySet<Item> {
    return this.#waiting
  }

  /** Counts the keys that wait at a priority. A key that also waits in other processes counts as a fraction. */
  keysAt(priority: number): number {
    const lanes = this.#levels.get(priority)?.lanes
    let keys = lanes?.size ?? 0
    for (const [key, processes] of this.spread) if (lanes?.has(key) === true) keys -= 1 - 1 / processes
    return keys
  }

  /** The keys with the most waiters. */
  busiestAt(priority: number, count: number): string[] {
    const lanes = [...(this.#levels.get(priority)?.lanes.values() ?? [])].sort((a, b) => b.size - a.size)
    return lanes.slice(0, count).map(({ key }) => key)
  }

  add(item: Item): void {
    const { key, priority } = item
    const level = this.#levels.get(priority) ?? { priority, lanes: new Map<string, Lane<Item>>(), time: 0 }
    this.#levels.set(priority, level)
    let lane = level.lanes.get(key)
    if (lane === undefined) {
      const entries = new Heap<Entry<Item>>(isOlder)
      const tag = level.time + this.#weightOf(item)
      lane = { key, level, entries, size: 0, served: level.time, tag, sequence: this.#sequence }
      level.lanes.set(key, lane)
      this.#lanes.push(lane)
    }
    lane.entries.push({ item, sequence: this.#sequence++ })
    lane.size += 1
    this.#waiting.add(item)
    this.total = plus(this.total, item.cost)
  }

  peek(): Item | undefined {
    while (this.#lanes.peek()?.size === 0) this.#lanes.pop()
    const lane = this.#lanes.peek()
    return lane && this.#firstOf(lane)
  }

  /** Serves the waiter that {@link peek} has just returned. */
  pop(): void {
    const lane = this.#lanes.pop() as Lane<Item>
    const item = this.#firstOf(lane)
    lane.level.time = Math.max(lane.level.time, lane.tag)
    lane.served += this.#weightOf(item)
    this.remove(item)
    if (lane.size === 0) return
    lane.tag = lane.served + this.#weightOf(this.#firstOf(lane))
    lane.sequence = this.#sequence++
    this.#lanes.push(lane)
  }

  /** Removes a waiter. Returns false if it was no longer waiting. */
  remove(item: Item): boolean {
    if (!this.#waiting.delete(item)) return false
    this.total = this.#waiting.size === 0 ? nothing : minus(this.total, item.cost)
    const level = this.#levels.get(item.priority) as Level<Item>
    const lane = level.lanes.get(item.key) as Lane<Item>
    if (--lane.size === 0) level.lanes.delete(item.key)
    if (level.lanes.size === 0) this.#levels.delete(item.priority)
    return true
  }

  /** Adds the extra weight that a served call turned out to have. It has no effect unless the key still waits. */
  correct({ key, priority }: Waiter, weight: number): void {
    const lane = this.#levels.get(priority)?.lanes.get(key)
    if (lane !== undefined) lane.served += this.#weightOf({ key, weight })
  }

  #weightOf({ key, weight }: Pick<Waiter, 'key' | 'weight'>): number {
    return weight * (this.spread.get(key) ?? 1)
  }

  /** A lane's oldest waiter. Removed waiters stay in the heap until they reach its top. */
  #firstOf({ entries }: Lane<Item>): Item {
    for (;;) {
      const { item } = entries.peek() as Entry<Item>
      if (this.#waiting.has(item)) return item
      entries.pop()
    }
  }
}
