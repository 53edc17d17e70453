import type { Disk } from '../../core/contracts/world.ts'
import type { FailureLatch } from '../wal/failure-latch.ts'

/** A group's folder, for a model that keeps files beside its snapshots. They go with the copy, and those named `*.tmp` at each start. */
export class GroupFiles {
  readonly disk: Disk
  readonly directory: string
  /** A failed write is the failure of the whole node. */
  readonly latch: FailureLatch
  #finish: (() => Promise<void>) | undefined

  constructor(disk: Disk, directory: string, latch: FailureLatch) {
    this.disk = disk
    this.directory = directory
    this.latch = latch
  }

  /** The folder is neither removed nor let go before `finish` has resolved. One handler: the last one set. */
  onClose(finish: () => Promise<void>): void {
    this.#finish = finish
  }

  async close(): Promise<void> {
    await this.#finish?.()
  }
}
