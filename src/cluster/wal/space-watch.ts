import type { Disk } from '../../core/contracts/world.ts'
import type { DiskSpace } from '../storage/node-storage.ts'

/** Where the log allocates space in advance: ahead of the current segment's records, or for the next segment. */
export type Allocation = 'segment' | 'spare'

/** Tracks whether the disk has room, so that the node can reject growth before the log itself runs out of space. */
export class SpaceWatch {
  readonly #disk: Disk
  readonly #directory: string
  /** The disk is low when it has less free space than this. */
  readonly #lowBytes: number
  readonly #failedAllocations = new Set<Allocation>()
  #freeBytes: number | undefined
  #isLow = false
  #handler: (space: DiskSpace) => void = () => {}
  #measuring: Promise<DiskSpace> | undefined

  constructor(disk: Disk, directory: string, lowBytes: number) {
    this.#disk = disk
    this.#directory = directory
    this.#lowBytes = lowBytes
  }

  get space(): DiskSpace {
    const isLow = this.#isLow
    return this.#freeBytes === undefined ? { isLow } : { freeBytes: this.#freeBytes, isLow }
  }

  onChange(handler: (space: DiskSpace) => void): void {
    this.#handler = handler
  }

  /** Records whether an advance allocation found the disk full. */
  recordAllocation(allocation: Allocation, isFull: boolean): void {
    if (isFull) this.#failedAllocations.add(allocation)
    else this.#failedAllocations.delete(allocation)
    this.#updateIsLow()
  }

  /** Measures the free space. Concurrent calls share a measurement. A disk that cannot report it is not low. */
  measure(): Promise<DiskSpace> {
    this.#measuring ??= this.#readFreeBytes().finally(() => {
      this.#measuring = undefined
    })
    return this.#measuring
  }

  async #readFreeBytes(): Promise<DiskSpace> {
    const measured = await this.#disk.freeBytes(this.#directory).then(
      (freeBytes) => ({ freeBytes }),
      () => undefined,
    )
    this.#freeBytes = measured?.freeBytes
    // An idle log allocates nothing, so earlier failures must be cleared here.
    const hasRoom = this.#freeBytes === undefined || this.#freeBytes >= this.#enoughBytes
    if (measured !== undefined && hasRoom) this.#failedAllocations.clear()
    this.#updateIsLow()
    return this.space
  }

  /** The free space at which a low disk counts as recovered. The margin keeps the state from flapping. */
  get #enoughBytes(): number {
    return this.#lowBytes * 1.25
  }

  #updateIsLow(): void {
    const bound = this.#isLow ? this.#enoughBytes : this.#lowBytes
    const isLow =
      this.#failedAllocations.size > 0 || (this.#freeBytes !== undefined && this.#freeBytes < bound)
    if (isLow === this.#isLow) return
    this.#isLow = isLow
    this.#handler(this.space)
  }
}
