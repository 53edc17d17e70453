import { firstWhere } from '../../../core/base/first-where.ts'
import type { KeyRange, WatchEvent } from '../../../core/contracts/store.ts'
import { eventKey, eventRevision, isInRange, keyValueBytes, rangeEnd } from '../../../core/model/key-space.ts'

const maxBytes = 32 * 1024 * 1024

/** A shard's recent changes, in revision order. It differs between replicas, so commands must not depend on it. */
export class ShardHistory {
  #events: WatchEvent[] = []
  #bytes = 0
  #floor: number

  constructor(floor: number) {
    this.#floor = floor
  }

  /** The history holds all changes after this revision. */
  get floor(): number {
    return this.#floor
  }

  /** Inserts an event. A cross-shard commit may be below the newest revision, but locks keep each key in order. */
  add(event: WatchEvent): void {
    const revision = eventRevision(event)
    if (revision <= this.#floor) return
    const last = this.#events.at(-1)
    if (last === undefined || eventRevision(last) <= revision) this.#events.push(event)
    else this.#events.splice(this.#indexAfter(revision), 0, event)
    this.#bytes += bytesOfEvent(event)
    if (this.#bytes <= maxBytes) return
    const endOfOldestQuarter = this.#events[Math.floor(this.#events.length / 4)] as WatchEvent
    this.forget(eventRevision(endOfOldestQuarter))
  }

  forget(revision: number): void {
    if (revision <= this.#floor) return
    this.#floor = revision
    for (const event of this.#events.splice(0, this.#indexAfter(revision))) this.#bytes -= bytesOfEvent(event)
  }

  /** Yields the range's events after `revision`, oldest first. */
  *after(revision: number, range: KeyRange): Generator<WatchEvent, void, undefined> {
    const end = rangeEnd(range)
    for (let i = this.#indexAfter(revision); i < this.#events.length; i++) {
      const event = this.#events[i] as WatchEvent
      if (isInRange(eventKey(event), range.key, end)) yield event
    }
  }

  #indexAfter(revision: number): number {
    return firstWhere(this.#events.length, (i) => eventRevision(this.#events[i] as WatchEvent) > revision)
  }
}

export function bytesOfEvent(event: WatchEvent): number {
  const previous = event.previous === undefined ? 0 : keyValueBytes(event.previous)
  return previous + (event.type === 'put' ? keyValueBytes(event.kv) : event.key.length + 32)
}
