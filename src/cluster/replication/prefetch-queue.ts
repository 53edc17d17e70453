import type { Entry } from '../../protocols/raft/types.ts'

/** Entries that are applied together. */
export interface Batch {
  readonly entries: readonly Entry[]
  /** The model's hint for each entry, if it has prefetched them. */
  readonly hints?: readonly unknown[]
  /** Resolves when the model has loaded the data that the entries need. */
  readonly ready?: Promise<unknown> | undefined
}

/** Beyond this backlog, entries are applied without waiting. That bounds memory, at the pace of the disk. */
const maxWaiting = { entries: 4_096, bytes: 4 * 1024 * 1024 }

/** Holds committed entries back, in order, while the model loads the data that they need from disk. */
export class PrefetchQueue {
  readonly #apply: (batch: Batch) => void
  readonly #waiting: { readonly batch: Batch; readonly bytes: number; isReady: boolean }[] = []
  #entries = 0
  #bytes = 0
  #isApplying = false

  constructor(apply: (batch: Batch) => void) {
    this.#apply = apply
  }

  add(batch: Batch): void {
    const bytes = batch.entries.reduce((sum, { data }) => sum + data.byteLength, 0)
    const waiting = { batch, bytes, isReady: batch.ready === undefined }
    this.#waiting.push(waiting)
    this.#entries += batch.entries.length
    this.#bytes += bytes
    void batch.ready?.then(() => {
      waiting.isReady = true
      this.#drain()
    })
    this.#drain()
  }

  /** Applies everything now. */
  flush(): void {
    for (const waiting of this.#waiting) waiting.isReady = true
    this.#drain()
  }

  #drain(): void {
    if (this.#isApplying) return
    this.#isApplying = true
    try {
      for (let first = this.#waiting[0]; first !== undefined; first = this.#waiting[0]) {
        if (!first.isReady && this.#entries <= maxWaiting.entries && this.#bytes <= maxWaiting.bytes) return
        this.#waiting.shift()
        this.#entries -= first.batch.entries.length
        this.#bytes -= first.bytes
        this.#apply(first.batch)
      }
    } finally {
      this.#isApplying = false
    }
  }
}
