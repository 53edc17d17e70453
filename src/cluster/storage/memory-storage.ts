import type { Entry, HardState, SnapshotMeta } from '../../protocols/raft/types.ts'
import type { Chunks } from '../snapshots/content-digest.ts'
import { MemoryFiles } from '../snapshots/memory-files.ts'
import type { SnapshotReader } from '../snapshots/reader.ts'
import type { SnapshotReceiver } from '../snapshots/receiver.ts'
import { SnapshotStore } from '../snapshots/snapshot-store.ts'
import { GroupFiles } from './group-files.ts'
import type { RaftStorage } from './storage.ts'
import { closedError, FailureLatch } from '../wal/failure-latch.ts'

/** A group's storage without a disk. It keeps only snapshots, since the protocol already has the log in memory. */
export class MemoryStorage implements RaftStorage {
  readonly files = new GroupFiles(new MemoryFiles(), 'memory', new FailureLatch('memory'))
  readonly #snapshots = new SnapshotStore(this.files.disk, this.files.directory, this.files.latch)
  #hardState: HardState
  #isClosed = false

  constructor(hardState: HardState = { term: 0, vote: 0 }) {
    this.#hardState = hardState
  }

  /** The term and vote from the last append. */
  get hardState(): HardState {
    return this.#hardState
  }

  async append(batch: { readonly hardState?: HardState; readonly entries: readonly Entry[] }): Promise<void> {
    this.#assertOpen()
    this.#hardState = batch.hardState ?? this.#hardState
  }

  async compact(): Promise<void> {
    this.#assertOpen()
  }

  async saveSnapshot(meta: SnapshotMeta, chunks: Chunks): Promise<void> {
    this.#assertOpen()
    await this.#snapshots.save(meta, chunks)
  }

  async resetTo(_meta: SnapshotMeta, hardState: HardState): Promise<void> {
    this.#assertOpen()
    this.#hardState = hardState
  }

  async openSnapshot(): Promise<SnapshotReader | undefined> {
    this.#assertOpen()
    return this.#snapshots.open()
  }

  receiveSnapshot(meta: SnapshotMeta, transferId: number): SnapshotReceiver {
    this.#assertOpen()
    return this.#snapshots.receive(meta, transferId)
  }

  onPinned(): void {}

  async close(): Promise<void> {
    this.#isClosed = true
    await this.files.close()
    await this.#snapshots.close()
  }

  #assertOpen(): void {
    if (this.#isClosed) throw closedError()
  }
}
