import type { ByteString } from '../../base/bytes.ts'
import type { DoneHeader } from './job-record.ts'
import type { QueueKeys } from './queue-keys.ts'

/** The ended jobs that the store remembers, in the order in which they ended: which of them can go. */
export class DoneJobs {
  readonly #keys: QueueKeys
  /** Until when each is kept, by its id. */
  readonly #results = new Map<string, number>()
  /** Kept for their ids, whatever their number. */
  readonly #unique = new Map<string, number>()

  constructor(keys: QueueKeys) {
    this.#keys = keys
  }

  add(id: string, { untilMs, atMs, uniqueUntilMs = 0 }: DoneHeader): void {
    // The id may have been used before.
    this.#unique.delete(id)
    this.#results.delete(id)
    const line = uniqueUntilMs > atMs ? this.#unique : this.#results
    line.set(id, untilMs)
  }

  takeOld(nowMs: number, most: number): readonly ByteString[] {
    const old = [...takeOld(this.#results, nowMs, most), ...takeOld(this.#unique, nowMs, Infinity)]
    return old.map((id) => this.#keys.of('done', id))
  }
}

function* takeOld(line: Map<string, number>, nowMs: number, most: number): Generator<string> {
  for (const [id, untilMs] of line) {
    if (line.size <= most && untilMs > nowMs) return
    line.delete(id)
    yield id
  }
}
