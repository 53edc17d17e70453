import { IntervalTree } from '../../core/base/interval-tree.ts'
import type { ByteString } from '../../core/base/bytes.ts'
import type { KeyRange, WatchEvent } from '../../core/contracts/store.ts'
import { eventKey } from '../../core/model/key-space.ts'
import type { WatchGroup } from './watch-group.ts'

/** Indexes watcher groups by their range, to find those that cover a key in logarithmic time. */
export class WatchGroups {
  readonly #byKey = new Map<ByteString, WatchGroup>()
  readonly #byRange = new IntervalTree<ByteString, WatchGroup>()

  get(range: KeyRange): WatchGroup | undefined {
    return range.end === undefined ? this.#byKey.get(range.key) : this.#byRange.get(range.key, range.end)
  }

  add(group: WatchGroup): void {
    const { key, end } = group.range
    if (end === undefined) this.#byKey.set(key, group)
    else this.#byRange.set(key, end, group)
  }

  delete({ range: { key, end } }: WatchGroup): void {
    if (end === undefined) this.#byKey.delete(key)
    else this.#byRange.delete(key, end)
  }

  /** Distributes events to the groups whose ranges cover them, keeping their order. */
  concernedBy(events: readonly WatchEvent[]): Map<WatchGroup, WatchEvent[]> {
    const concerned = new Map<WatchGroup, WatchEvent[]>()
    for (const event of events) {
      const key = eventKey(event)
      const addEvent = (group: WatchGroup): void => {
        const groupEvents = concerned.get(group)
        if (groupEvents === undefined) concerned.set(group, [event])
        else groupEvents.push(event)
      }
      const single = this.#byKey.get(key)
      if (single !== undefined) addEvent(single)
      this.#byRange.stab(key, addEvent)
    }
    return concerned
  }

  *[Symbol.iterator](): Generator<WatchGroup, void, undefined> {
    yield* this.#byKey.values()
    yield* this.#byRange.values()
  }
}
