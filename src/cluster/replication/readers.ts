import { IndexWindow } from '../../core/base/index-window.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'

export type ReadCallback = (error?: AlthingError) => void

interface ReadBatch {
  readonly startedMs: number
  readonly callbacks: readonly ReadCallback[]
  /** The read index, or 0 until the leader has answered. */
  index: number
}

/**
 * Holds linearizable reads until they may run. A batch of reads asks the leader for its commit index (the read
 * index), and runs once this replica has applied the log up to there.
 */
export class Readers {
  readonly #maxReads: number
  readonly #timeoutMs: number
  #waiting: ReadCallback[] = []
  #count = 0
  readonly #awaitingIndex = new IndexWindow<ReadBatch>()
  /** The batches whose read index is known but not yet applied, in no particular order. */
  #toApply: ReadBatch[] = []

  /** Reads beyond `max` are refused, and those that wait longer than `timeoutMs` fail. */
  constructor(max: number, timeoutMs: number) {
    this.#maxReads = max
    this.#timeoutMs = timeoutMs
  }

  get isEmpty(): boolean {
    return this.#count === 0
  }

  get hasWaiting(): boolean {
    return this.#waiting.length > 0
  }

  /** Queues a read. Returns false, after calling `done` with `overloaded`, if too many wait. */
  add(done: ReadCallback): boolean {
    if (this.#count >= this.#maxReads) {
      done(refusal('overloaded', `${this.#count} reads are already waiting; retry later`))
      return false
    }
    this.#count++
    this.#waiting.push(done)
    return true
  }

  /** Moves all queued reads into batch `id`. */
  takeBatch(id: number, nowMs: number): void {
    this.#awaitingIndex.set(id, { startedMs: nowMs, callbacks: this.#waiting, index: 0 })
    this.#waiting = []
  }

  ready(id: number, index: number): void {
    const batch = this.#awaitingIndex.take(id)
    if (batch === undefined) return
    batch.index = index
    this.#toApply.push(batch)
  }

  dropped(id: number): void {
    const error = refusal('unavailable', 'this group has no reachable leader; retry later')
    this.#answer(this.#awaitingIndex.take(id)?.callbacks ?? [], error)
  }

  /** Releases the reads whose index has been applied. */
  serve(appliedIndex: number): void {
    for (const { callbacks } of this.#takeToApply(({ index }) => index <= appliedIndex))
      this.#answer(callbacks, undefined)
  }

  /** Fails the reads that have timed out, so that they can be retried. Their request or their entries may be lost. */
  dropOld(nowMs: number): void {
    if (this.isEmpty) return
    const oldestMs = nowMs - this.#timeoutMs
    for (const [id, batch] of [...this.#awaitingIndex.entries()]) {
      if (batch.startedMs >= oldestMs) break
      this.dropped(id)
    }
    for (const { callbacks } of this.#takeToApply(({ startedMs }) => startedMs < oldestMs))
      this.#answer(callbacks, refusal('unavailable', 'this node is too far behind the leader to answer now'))
  }

  failAll(error: AlthingError): void {
    const batches = [...this.#awaitingIndex.values(), ...this.#toApply]
    const readers = [...this.#waiting, ...batches.flatMap(({ callbacks }) => callbacks)]
    this.#waiting = []
    this.#awaitingIndex.clear()
    this.#toApply = []
    this.#answer(readers, error)
  }

  /** Removes the wanted batches before any is answered, since a callback may start another read at once. */
  #takeToApply(isWanted: (batch: ReadBatch) => boolean): readonly ReadBatch[] {
    if (this.#toApply.length === 0) return this.#toApply
    const taken = this.#toApply.filter(isWanted)
    if (taken.length > 0) this.#toApply = this.#toApply.filter((batch) => !isWanted(batch))
    return taken
  }

  #answer(callbacks: readonly ReadCallback[], error: AlthingError | undefined): void {
    this.#count -= callbacks.length
    for (const done of callbacks) done(error)
  }
}
