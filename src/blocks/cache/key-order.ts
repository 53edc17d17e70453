// Keeps one process's writes to each cache key in the order of their calls. Writes that wait for the same turn form a
// batch, in which the newest replaces the older ones. So a busy key builds up no backlog.

export type WriteKind = 'set' | 'delete'

export interface KeyTurn {
  /** Resolves when the write may begin, or with true if a newer one has replaced it. Absent if it need not wait. */
  readonly before: Promise<boolean> | undefined
  /** Whether the writes before this one leave an entry. Absent if only the store knows. */
  readonly findsEntry?: boolean | undefined
  /** Ends the turn. Call it even if the write gave up waiting. */
  end(hasLanded?: boolean): void
}

/** The newest write of a batch goes first. An older one runs only if all newer ones have failed. */
interface Batch {
  readonly kind: WriteKind
  readonly opened: Promise<unknown>
  readonly writes: { readonly kind: WriteKind; readonly isCovered: Promise<boolean> }[]
}

export class KeyOrder {
  /** For each key, the end of its last write or batch. `#batches` has the batch that new writes may still join. */
  readonly #last = new Map<string, Promise<unknown>>()
  readonly #batches = new Map<string, Batch>()

  /** Takes a turn. Without a key, it follows all earlier ones and blocks none. Without a kind, it is never replaced. */
  enter(key: string | undefined, kind?: WriteKind): KeyTurn {
    if (key === undefined) {
      const before = this.#last.size === 0 ? undefined : Promise.all(this.#last.values()).then(() => false)
      return { before, end() {} }
    }
    const batch = kind && this.#batchFor(key, kind)
    if (batch === undefined) this.#batches.delete(key)
    const writes = batch?.writes ?? []
    const index = writes.length
    // A batch that begins with a `set` may never reach the store, so its last write says what a delete would find.
    const findsEntry = writes[0]?.kind === 'set' ? writes.at(-1)?.kind === 'set' : undefined
    const before = (batch?.opened ?? this.#last.get(key))?.then(() => writes[index + 1]?.isCovered ?? false)
    // A write is "covered" once it, or a newer one of its batch, has succeeded. Each waits for the next newer one.
    const ended = Promise.withResolvers<boolean>()
    const isCovered = Promise.all([before, ended.promise]).then((outcomes) => outcomes.includes(true))
    if (kind !== undefined) writes.push({ kind, isCovered })
    if (index === 0) {
      this.#last.set(key, isCovered)
      void isCovered.then(() => this.#last.get(key) === isCovered && this.#last.delete(key))
    }
    return { before, findsEntry, end: (hasSucceeded = false) => ended.resolve(hasSucceeded) }
  }

  /** A `set` never replaces the deletes that begin a batch: their callers must learn whether the entry existed. */
  #batchFor(key: string, kind: WriteKind): Batch | undefined {
    const waiting = this.#batches.get(key)
    if (waiting?.kind === kind || waiting?.kind === 'set') return waiting
    const close = (): boolean => this.#batches.get(key) === batch && this.#batches.delete(key)
    const opened = this.#last.get(key)?.then(close)
    const batch: Batch | undefined = opened && { kind, opened, writes: [] }
    if (batch !== undefined) this.#batches.set(key, batch)
    return batch
  }
}
