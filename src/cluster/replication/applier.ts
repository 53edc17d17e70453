import { assert } from '../../core/base/assert.ts'
import type { World } from '../../core/contracts/world.ts'
import type { Entry, SnapshotMeta } from '../../protocols/raft/types.ts'
import type { GroupModel, SnapshotChunks } from './group-model.ts'
import { runInSlices } from './in-slices.ts'
import { type Batch, PrefetchQueue } from './prefetch-queue.ts'
import type { Proposals } from './proposals.ts'

export interface ApplierOptions {
  readonly world: World
  readonly model: GroupModel
  readonly proposals: Proposals
  /** The snapshot from which the model was restored at startup. */
  readonly restoredFrom: SnapshotMeta | undefined
  /** Entries up to this index are a backlog, applied one slice per event loop turn. `undefined` disables that. */
  readonly slicedUpTo: number | undefined
  /** Loads the data that entries need from disk. Absent if the protocol needs entries applied synchronously. */
  readonly prefetch?: GroupModel['prefetch']
  isServing(): boolean
  /** Called after an entry has been applied, and its proposer answered. */
  appliedOne(entry: Entry): void
  /** Called after each batch of entries has been applied. */
  applied(index: number): void
  fail(cause: unknown): void
}

const minSliceBytes = 64 * 1024

/** Applies a group's committed entries to its model (the replicated state machine) in order, and restores snapshots. */
export class Applier {
  readonly #options: ApplierOptions
  #index: number
  #term: number
  #isRestoring = false
  #slicedUpTo: number
  #sliceBytes = minSliceBytes
  /** The entries that were committed during a restore or a sliced replay, and are not applied yet. */
  #waiting: (readonly Entry[])[] = []
  readonly #prefetching = new PrefetchQueue((batch) => {
    try {
      this.#applyAll(batch)
    } catch (cause) {
      this.#options.fail(cause)
    }
  })

  constructor(options: ApplierOptions) {
    this.#options = options
    this.#slicedUpTo = options.slicedUpTo ?? 0
    this.#index = options.restoredFrom?.index ?? 0
    this.#term = options.restoredFrom?.term ?? 0
  }

  /** The index of the last applied entry. */
  get index(): number {
    return this.#index
  }

  get term(): number {
    return this.#term
  }

  /** True during a restore, and until the entries committed meanwhile have been applied. */
  get isRestoring(): boolean {
    return this.#isRestoring || this.#waiting.length > 0
  }

  /** Applies committed entries. They wait during a restore, and a long backlog is applied one slice per turn. */
  apply(entries: readonly Entry[]): void {
    if (this.isRestoring) {
      this.#waiting.push(entries)
      return
    }
    if (this.#isBacklog(entries)) {
      this.#waiting = slicesOf(entries, this.#sliceBytes)
      this.#applyNextSlice()
    } else if (this.#options.prefetch === undefined) this.#applyAll({ entries })
    else this.#prefetching.add(this.#startPrefetch(entries))
  }

  /** Applies at once the entries that are waiting for the model's prefetch. */
  flush(): void {
    this.#prefetching.flush()
  }

  #startPrefetch(entries: readonly Entry[]): Batch {
    const { prefetch, fail } = this.#options
    if (prefetch === undefined || entries.some(({ kind }) => kind !== 'command')) return { entries }
    const hints = entries.map((entry) => this.#hintOf(entry))
    return { entries, hints, ready: prefetch(entries, hints)?.catch(fail) }
  }

  /** Returns the decoded command that a local proposer has passed along, so that the model need not decode it. */
  #hintOf(entry: Entry): unknown {
    const proposal = this.#options.proposals.at(entry)
    return proposal?.term === entry.term ? proposal.hint : undefined
  }

  #isBacklog([first]: readonly Entry[]): boolean {
    return first !== undefined && first.index <= this.#slicedUpTo
  }

  /** Applies the next slice, while the model prefetches the data of the one after it. */
  #applyNextSlice(prefetched?: Batch): void {
    const [slice] = this.#waiting
    if (slice === undefined || this.#isRestoring || !this.#options.isServing()) return
    if (!this.#isBacklog(slice)) return this.applyWaiting()
    this.#waiting.shift()
    const [following = []] = this.#waiting
    const next = this.#isBacklog(following) ? this.#startPrefetch(following) : undefined
    this.#applyAll(prefetched?.entries === slice ? prefetched : { entries: slice })
    const replayNext = (): unknown => this.#options.world.timers.immediate(() => this.#applyNextSlice(next))
    if (next?.ready !== undefined) void next.ready.then(replayNext)
    else if (this.#waiting.length > 0) replayNext()
  }

  #applyAll({ entries, hints }: Batch): void {
    if (!this.#options.isServing()) return
    for (let i = 0; i < entries.length; i++) {
      const entry = entries[i] as Entry
      assert(entry.index === this.#index + 1, 'entries are applied in order', {
        index: entry.index,
        applied: this.#index,
      })
      if (!this.#applyOne(entry, hints === undefined ? this.#hintOf(entry) : hints[i])) return
    }
    this.#options.applied(this.#index)
  }

  /** Restores the model from a snapshot in steps, while new commits wait. Resolves with false if the node stopped. */
  async restore(snapshot: SnapshotMeta, chunks: SnapshotChunks): Promise<boolean> {
    const { world, model, isServing, fail } = this.#options
    this.#isRestoring = true
    this.#sliceBytes = minSliceBytes
    try {
      if (Symbol.asyncIterator in chunks) await model.load?.(chunks)
      else {
        const work = model.restore(chunks)
        if (work !== undefined) await runInSlices(world, work, isServing)
      }
    } catch (cause) {
      fail(cause)
    }
    this.#isRestoring = false
    if (!isServing()) return false
    this.#index = snapshot.index
    this.#term = snapshot.term
    return true
  }

  /** Applies the entries that were committed during a restore, except those that the snapshot covers. */
  applyWaiting(): void {
    const unapplied = this.#waiting.flat().filter(({ index }) => index > this.#index)
    this.#waiting = []
    const last = unapplied.at(-1)
    if (last === undefined || !this.#options.isServing()) return
    // More entries commit while a backlog is applied. The slice size doubles each round, so that it catches up.
    const bytes = unapplied.reduce((sum, { data }) => sum + data.byteLength, 0)
    if (this.#options.slicedUpTo !== undefined && bytes > 2 * this.#sliceBytes) {
      this.#sliceBytes *= 2
      this.#slicedUpTo = last.index
    }
    this.apply(unapplied)
  }

  /** Applies one entry. Returns false if that failed, which stops the node. */
  #applyOne(entry: Entry, hint: unknown): boolean {
    const { model, proposals } = this.#options
    const proposal = proposals.at(entry)
    let reply: unknown
    if (entry.kind === 'command') {
      try {
        reply = model.apply(entry, hint)
      } catch (cause) {
        this.#options.fail(cause)
        return false
      }
    }
    this.#index = entry.index
    this.#term = entry.term
    // Release the proposal only now, so that a failure above still answers its proposer.
    if (proposal !== undefined) proposals.applied(proposal, entry, reply)
    this.#options.appliedOne(entry)
    return true
  }
}

function slicesOf(entries: readonly Entry[], sliceBytes: number): Entry[][] {
  const slices: Entry[][] = []
  let bytesLeftInSlice = 0
  for (const entry of entries) {
    if (bytesLeftInSlice <= 0) {
      slices.push([])
      bytesLeftInSlice = sliceBytes
    }
    slices.at(-1)?.push(entry)
    bytesLeftInSlice -= entry.data.byteLength
  }
  return slices
}
