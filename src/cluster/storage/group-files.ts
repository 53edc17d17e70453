import type { Disk } from '../../core/contracts/world.ts'
import type { FailureLatch } from '../wal/failure-latch.ts'

/** A folder for the files of a group's model. They are deleted with the replica, and `*.tmp` files at each start. */
export class GroupFiles {
  readonly disk: Disk
  readonly directory: string
  /** Records disk failures. A failed write stops the whole node. */
  readonly latch: FailureLatch
  #finish: (() => Promise<void>) | undefined

  constructor(disk: Disk, directory: string, latch: FailureLatch) {
    this.disk = disk
    this.directory = directory
    this.latch = latch
  }

  /** Sets a handler that must resolve before the folder is removed or released. Replaces any earlier handler. */
  onClose(finish: () => Promise<void>): void {
    this.#finish = finish
  }

  async close(): Promise<void> {
    await this.#finish?.()
  }
}
