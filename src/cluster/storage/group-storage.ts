import type { Entry, HardState, SnapshotMeta } from '../../protocols/raft/types.ts'
import type { GroupId } from '../replication/group-id.ts'
import type { Chunks } from '../snapshots/content-digest.ts'
import type { SnapshotReader } from '../snapshots/reader.ts'
import type { SnapshotReceiver } from '../snapshots/receiver.ts'
import type { SnapshotStore } from '../snapshots/snapshot-store.ts'
import type { GroupFiles } from './group-files.ts'
import type { RaftStorage } from './storage.ts'
import { closedError, type FailureLatch } from '../wal/failure-latch.ts'
import type { WriteAheadLog } from '../wal/write-ahead-log.ts'

export interface GroupStorageOptions {
  readonly group: GroupId
  readonly log: WriteAheadLog
  readonly snapshots: SnapshotStore
  readonly files: GroupFiles
  readonly latch: FailureLatch
}

/** One group's storage on disk: its part of the node's shared write-ahead log, and its own snapshots. */
export class GroupStorage implements RaftStorage {
  readonly #options: GroupStorageOptions
  #closing: Promise<void> | undefined

  constructor(options: GroupStorageOptions) {
    this.#options = options
  }

  async append(batch: { readonly hardState?: HardState; readonly entries: readonly Entry[] }): Promise<void> {
    if (this.#closing !== undefined) throw closedError()
    return this.#options.log.append(this.#options.group, batch.hardState, batch.entries)
  }

  async compact(index: number): Promise<void> {
    this.#assertOpen()
    await this.#options.log.compact(this.#options.group, index)
  }

  async saveSnapshot(meta: SnapshotMeta, chunks: Chunks): Promise<void> {
    this.#assertOpen()
    await this.#options.snapshots.save(meta, chunks)
  }

  async resetTo(meta: SnapshotMeta, hardState: HardState): Promise<void> {
    this.#assertOpen()
    await this.#options.log.reset(this.#options.group, meta.index, meta.term, hardState)
  }

  async openSnapshot(): Promise<SnapshotReader | undefined> {
    this.#assertOpen()
    return this.#options.snapshots.open()
  }

  receiveSnapshot(meta: SnapshotMeta, transferId: number): SnapshotReceiver {
    this.#assertOpen()
    return this.#options.snapshots.receive(meta, transferId)
  }

  onPinned(handler: () => void): void {
    this.#options.log.onPinned(this.#options.group, handler)
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    const { log, snapshots, files } = this.#options
    await log.settle()
    await files.close()
    await snapshots.close()
  }

  #assertOpen(): void {
    if (this.#closing !== undefined) throw closedError()
    this.#options.latch.check()
  }
}
