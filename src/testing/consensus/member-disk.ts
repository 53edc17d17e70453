import { createHash } from 'node:crypto'
import { assert } from '../../core/base/assert.ts'
import type { ConsensusProtocol } from '../../protocols/consensus.ts'
import type {
  Configuration,
  Entry,
  HardState,
  RestoredState,
  SnapshotMeta,
} from '../../protocols/raft/types.ts'
import { LogImage } from '../../cluster/wal/log-image.ts'
import type { PersistEffect } from '../invariants/durable-state.ts'
import type { SeededRandom } from '../world/seeded-random.ts'
import type { DiskView } from './subject.ts'

export interface StoredSnapshot {
  readonly meta: SnapshotMeta
  readonly data: Uint8Array
}

export function digestOf(data: Uint8Array): Uint8Array {
  return createHash('sha256').update(data).digest()
}

/** The disk of a simulated consensus member. It uses the real log's `LogImage`, and so follows the same rules. */
export class MemberDisk implements DiskView {
  snapshot: StoredSnapshot | undefined
  readonly #log: LogImage
  #compactedIndex = 0
  #lostIndex = 0

  constructor(protocol: ConsensusProtocol) {
    this.#log = new LogImage(1, { term: 0, vote: 0 }, protocol)
  }

  get hardState(): HardState {
    return this.#log.hardState
  }

  get entries(): readonly Entry[] {
    return this.#log.entries
  }

  get snapshotIndex(): number {
    return this.snapshot?.meta.index ?? 0
  }

  write({ hardState, snapshot, entries }: PersistEffect): void {
    const group = 1
    if (hardState !== undefined) this.#log.apply({ type: 'hardState', group, hardState })
    if (snapshot !== undefined)
      this.#log.apply({ type: 'reset', group, index: snapshot.index, term: snapshot.term })
    for (const entry of entries) {
      const problem = this.#log.apply({ type: 'entry', group, entry })
      assert(problem === undefined, 'the log on the disk has no gap', { problem })
    }
  }

  /** Stores the snapshot unless a newer one is there. Returns whether it did. */
  keep(snapshot: StoredSnapshot): boolean {
    if (snapshot.meta.index < this.snapshotIndex) return false
    this.snapshot = snapshot
    return true
  }

  compact(index: number): void {
    assert(index <= this.snapshotIndex, 'a snapshot stands for what is cut off', { index })
    this.#compactedIndex = Math.max(this.#compactedIndex, index)
  }

  /** Reads the disk at a start. The real log drops whole segments, so `random` draws how far compaction has got. */
  recover(initialConfiguration: Configuration, random?: SeededRandom): RestoredState {
    const { snapshot, hardState } = this
    const joined = this.#log.join(snapshot?.meta)
    assert(typeof joined !== 'string', 'the disk lacks nothing', { lacks: joined })
    if (random !== undefined) this.#lostIndex = random.integer(this.#lostIndex, this.#compactedIndex)
    return {
      entries: this.#log.entries.filter(({ index }) => index > this.#lostIndex),
      hardState,
      initialConfiguration,
      ...(snapshot && { snapshot: snapshot.meta, snapshotDigest: digestOf(snapshot.data) }),
    }
  }
}
