import { EntryGate } from '../../../core/admission/entry-gate.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { Log, LogRecord, Partition } from '../../../core/contracts/log.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { untilAborted } from '../../../core/contracts/waiting.ts'
import type { Clock } from '../../../core/contracts/world.ts'

/** The most concurrent reads. Each may fetch a whole batch of 1 MiB. */
const maxReads = 64

interface Waiter {
  readonly arrival: number
  value?: Uint8Array | undefined
}

/** Reads single messages of a topic. The log returns the rest of the batch too, which is shared with waiting reads. */
export class PointReads {
  readonly #clock: Clock
  readonly #gate = new EntryGate(maxReads)
  /** By partition, then by offset. */
  readonly #waiters: Map<number, Waiter>[] = []
  #arrivals = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  async valueAt(
    log: Log,
    from: Partition,
    offset: number,
    call: CallOptions,
  ): Promise<Uint8Array | undefined> {
    if (call.timeoutMs !== undefined) return await this.#read(log, from, offset, call)
    const waiter: Waiter = { arrival: ++this.#arrivals }
    const waiters = (this.#waiters[from.partition] ??= new Map())
    waiters.set(offset, waiter)
    try {
      const reading = this.#gate.pass(
        this.#clock,
        call.signal,
        async (served) => waiter.value ?? (await this.#read(log, from, offset, call, served)),
      )
      return await untilAborted(reading, call.signal)
    } finally {
      if (waiters.get(offset) === waiter) waiters.delete(offset)
    }
  }

  async #read(
    log: Log,
    from: Partition,
    offset: number,
    call: CallOptions,
    served?: () => void,
  ): Promise<Uint8Array | undefined> {
    const arrivals = this.#arrivals
    const { records, next } = await log.read(from, { offset, bytesMax: 1, waitMs: 1_000 }, call)
    this.#share(from, records, arrivals)
    served?.()
    if (records.length === 0 && next <= offset)
      throw refusal(
        'unavailable',
        `offset ${offset} of ${from.topic}/${from.partition} cannot be read yet; if this persists, the topic has lost messages`,
      )
    return records[0]?.value
  }

  /** Shares records with reads that arrived before this one was sent: a restore may since have changed an offset. */
  #share({ partition }: Partition, records: readonly LogRecord[], arrivals: number): void {
    for (const { offset, value } of records) {
      const waiter = this.#waiters[partition]?.get(offset)
      if (waiter !== undefined && waiter.arrival <= arrivals) waiter.value ??= value
    }
  }
}
