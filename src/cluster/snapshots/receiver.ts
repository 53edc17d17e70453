import { InOrder } from '../../core/base/in-order.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { Disk, DiskFile } from '../../core/contracts/world.ts'
import type { SnapshotMeta } from '../../protocols/raft/types.ts'
import type { FailureLatch } from '../wal/failure-latch.ts'
import { ContentDigest } from './content-digest.ts'
import { sameMeta } from './format.ts'
import { SnapshotFileReader } from './reader.ts'

/** Whether enough members confirm a snapshot with this digest. Only PBFT asks for that, since its peers may lie. */
type Vouch = (digest: Uint8Array) => boolean

/** Receives a snapshot from a peer. Concurrent calls take effect in call order. */
export interface SnapshotReceiver {
  /**
   * Stores part of the snapshot, and resolves with the offset that the sender should continue from. Duplicate
   * bytes, and bytes after a gap, are ignored. Rejects with `no-space` if the disk is full; abort the
   * transfer then.
   */
  write(offset: number, data: Uint8Array): Promise<number>
  /**
   * Verifies the snapshot's checksums, identity and digest, then stores it durably as the latest. Rejects
   * with `corrupt` if a check fails.
   */
  finish(isVouchedFor?: Vouch): Promise<void>
  /** Cancels the transfer, and deletes the received data. Idempotent, and does nothing after `finish`. */
  abort(): Promise<void>
}

export interface ReceiverOptions {
  readonly disk: Disk
  readonly latch: FailureLatch
  readonly temporaryPath: string
  readonly meta: SnapshotMeta
  /** Renames the complete, synced file to its final name. */
  readonly install: (temporaryPath: string, meta: SnapshotMeta) => Promise<void>
}

/** Writes a peer's snapshot to a temporary file, and installs that once it is complete and verified. */
export class SnapshotFileReceiver implements SnapshotReceiver {
  readonly #options: ReceiverOptions
  #file: DiskFile | undefined
  #received = 0
  #hasEnded = false
  readonly #steps = new InOrder()

  constructor(options: ReceiverOptions) {
    this.#options = options
  }

  /** Whether the transfer has finished or was aborted. */
  get isOver(): boolean {
    return this.#hasEnded
  }

  write(offset: number, data: Uint8Array): Promise<number> {
    return this.#steps.run(() => this.#store(offset, data))
  }

  finish(isVouchedFor?: Vouch): Promise<void> {
    return this.#steps.run(async () => {
      this.#assertNotEnded()
      const { latch, temporaryPath, meta, install } = this.#options
      const file = await this.#open()
      await latch.guardNew(() => file.sync())
      await this.#closeFile()
      this.#hasEnded = true
      try {
        await this.#verify(isVouchedFor)
        await install(temporaryPath, meta)
      } catch (error) {
        if (!latch.failed) await latch.guard(() => this.#options.disk.remove(temporaryPath))
        throw error
      }
    })
  }

  abort(): Promise<void> {
    return this.#steps.run(async () => {
      if (this.#hasEnded) return
      this.#hasEnded = true
      await this.#closeFile()
      await this.#options.latch.guard(() => this.#options.disk.remove(this.#options.temporaryPath))
    })
  }

  async #store(offset: number, data: Uint8Array): Promise<number> {
    this.#assertNotEnded()
    const knownBytes = this.#received - offset
    if (knownBytes < 0 || knownBytes >= data.byteLength) return this.#received
    const file = await this.#open()
    await this.#options.latch.guardNew(() => file.write(this.#received, [data.subarray(knownBytes)]))
    this.#received += data.byteLength - knownBytes
    return this.#received
  }

  async #verify(isVouchedFor: Vouch | undefined): Promise<void> {
    const { disk, temporaryPath, meta } = this.#options
    const reader = await SnapshotFileReader.open(await disk.open(temporaryPath), temporaryPath)
    try {
      if (!sameMeta(reader.meta, meta)) {
        throw new AlthingError(
          'corrupt',
          `the snapshot received is of index ${reader.meta.index}, not ${meta.index} as announced`,
        )
      }
      if (isVouchedFor === undefined) {
        // Reading a block verifies its checksum.
        const chunks = reader.chunks()[Symbol.asyncIterator]()
        while (!(await chunks.next()).done);
      } else if (!isVouchedFor(await ContentDigest.of(reader.chunks())))
        throw new AlthingError(
          'corrupt',
          `too few members confirm the checksum of the snapshot at index ${meta.index}, so this node does not trust the snapshot that it received`,
        )
    } finally {
      await reader.close()
    }
  }

  async #open(): Promise<DiskFile> {
    const { disk, latch, temporaryPath } = this.#options
    this.#file ??= await latch.guardNew(async () => {
      const file = await disk.open(temporaryPath, { create: true })
      await file.truncate(0)
      return file
    })
    return this.#file
  }

  async #closeFile(): Promise<void> {
    const file = this.#file
    this.#file = undefined
    await file?.close()
  }

  #assertNotEnded(): void {
    if (this.#hasEnded) throw new AlthingError('closed', 'the snapshot transfer has already ended')
  }
}
