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
  /** What the model stands at: it was restored from this before. */
  readonly restoredFrom: SnapshotMeta | undefined
  /** Entries up to here are applied in slices, with a turn of the event loop after each. `undefined`: never slice. */
  readonly slicedUpTo: number | undefined
  /** Absent where the protocol needs entries to be applied at once. */
  readonly prefetch?: GroupModel['prefetch']
  isServing(): boolean
  /** An entry has been applied, and its proposer answered. */
  appliedOne(entry: Entry): void
  /** All entries that were given together have been. */
  applied(index: number): void
  fail(cause: unknown): void
}

const minSliceBytes = 64 * 1024

/** Brings committed entries to the model, in order, and snapshots in place of them. */
export class Applier {
  readonly #options: ApplierOptions
  #index: number
  #term: number
  #isRestoring = false
  #slicedUpTo: number
  #sliceBytes = minSliceBytes
  /** Committed while the model was being restored, or the log replayed. */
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

  /** Of the last entry applied. */
  get index(): number {
    return this.#index
  }

  get term(): number {
    return this.#term
  }

  /** Until what was committed meanwhile has been applied too. */
  get isRestoring(): boolean {
    return this.#isRestoring || this.#waiting.length > 0
  }

  apply(entries: readonly Entry[]): void {
    if (this.isRestoring) {
      this.#waiting.push(entries)
      return
    }
    if (this.#isSliced(entries)) {
      this.#waiting = slicesOf(entries, this.#sliceBytes)
      this.#replay()
    } else if (this.#options.prefetch === undefined) this.#applyAll({ entries })
    else this.#prefetching.add(this.#prefetched(entries))
  }

  /** Applies the entries that only wait for the model's reads. */
  flush(): void {
    this.#prefetching.flush()
  }

  #prefetched(entries: readonly Entry[]): Batch {
    const { prefetch, fail } = this.#options
    if (prefetch === undefined || entries.some(({ kind }) => kind !== 'command')) return { entries }
    const hints = entries.map((entry) => this.#hintOf(entry))
    return { entries, hints, ready: prefetch(entries, hints)?.catch(fail) }
  }

  #hintOf(entry: Entry): unknown {
    const proposal = this.#options.proposals.at(entry)
    return proposal?.term === entry.term ? proposal.hint : undefined
  }

  #isSliced([first]: readonly Entry[]): boolean {
    return first !== undefined && first.index <= this.#slicedUpTo
  }

  /** The reads of each slice run while the one before is applied. */
  #replay(prefetched?: Batch): void {
    const [slice] = this.#waiting
    if (slice === undefined || this.#isRestoring || !this.#options.isServing()) return
    if (!this.#isSliced(slice)) return this.applyWaiting()
    this.#waiting.shift()
    const [following = []] = this.#waiting
    const next = this.#isSliced(following) ? this.#prefetched(following) : undefined
    this.#applyAll(prefetched?.entries === slice ? prefetched : { entries: slice })
    const goOn = (): unknown => this.#options.world.timers.immediate(() => this.#replay(next))
    if (next?.ready !== undefined) void next.ready.then(goOn)
    else if (this.#waiting.length > 0) goOn()
  }

  #applyAll({ entries, hints }: Batch): void {
    if (!this.#options.isServing()) return
    let at = 0
    for (const entry of entries) {
      assert(entry.index === this.#index + 1, 'entries are applied in order', {
        index: entry.index,
        applied: this.#index,
      })
      if (!this.#applyOne(entry, hints === undefined ? this.#hintOf(entry) : hints[at++])) return
    }
    this.#options.applied(this.#index)
  }

  /** Puts the snapshot in place of the model's state, in steps; what is committed meanwhile waits. Resolves whether it was done. */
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

  /** Applies what was committed during a restoration, and is not in what was restored. */
  applyWaiting(): void {
    const rest = this.#waiting.flat().filter(({ index }) => index > this.#index)
    this.#waiting = []
    const last = rest.at(-1)
    if (last === undefined || !this.#options.isServing()) return
    // More is committed while a backlog is applied. The slices of each round double, so that the rounds end.
    const bytes = rest.reduce((sum, { data }) => sum + data.byteLength, 0)
    if (this.#options.slicedUpTo !== undefined && bytes > 2 * this.#sliceBytes) {
      this.#sliceBytes *= 2
      this.#slicedUpTo = last.index
    }
    this.apply(rest)
  }

  /** Returns whether the node goes on. */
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
    // Only now: until then a failure of this node must answer its proposer.
    if (proposal !== undefined) proposals.applied(proposal, entry, reply)
    this.#options.appliedOne(entry)
    return true
  }
}

function slicesOf(entries: readonly Entry[], sliceBytes: number): Entry[][] {
  const slices: Entry[][] = []
  let room = 0
  for (const entry of entries) {
    if (room <= 0) {
      slices.push([])
      room = sliceBytes
    }
    slices.at(-1)?.push(entry)
    room -= entry.data.byteLength
  }
  return slices
}
