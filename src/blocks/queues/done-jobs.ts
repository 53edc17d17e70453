import type { ByteString } from '../../core/base/bytes.ts'
import type { DoneHeader } from './job-record.ts'
import type { QueueKeys } from './queue-keys.ts'

interface Kept {
  readonly untilMs: number
  readonly uniqueUntilMs: number
}

/** The ended jobs that the store remembers, in the order in which they ended: which of them can go. */
export class DoneJobs {
  readonly #keys: QueueKeys
  readonly #results = new Map<string, Kept>()
  /** Kept whatever their number while their ids are refused. In a line of their own, so that they hold up no others. */
  readonly #unique = new Map<string, Kept>()

  constructor(keys: QueueKeys) {
    this.#keys = keys
  }

  add(id: string, { untilMs, atMs, uniqueUntilMs = 0 }: DoneHeader): void {
    // The id may have been used before.
    this.#unique.delete(id)
    this.#results.delete(id)
    const line = uniqueUntilMs > atMs ? this.#unique : this.#results
    line.set(id, { untilMs, uniqueUntilMs })
  }

  takeOld(nowMs: number, most: number): readonly ByteString[] {
    const old = [...takeOld(this.#results, nowMs, most), ...takeOld(this.#unique, nowMs, most)]
    return old.map((id) => this.#keys.of('done', id))
  }
}

function* takeOld(line: Map<string, Kept>, nowMs: number, most: number): Generator<string> {
  for (const [id, { untilMs, uniqueUntilMs }] of line) {
    if (uniqueUntilMs > nowMs || (line.size <= most && untilMs > nowMs)) return
    line.delete(id)
    yield id
  }
}
