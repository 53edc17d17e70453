import type { DiskFile } from '../../core/contracts/world.ts'
import { isDiskFull } from './failure-latch.ts'
import { createZeros, sparePath } from './segment-files.ts'
import type { SpaceWatch } from './space-watch.ts'
import type { WalDependencies } from './write-ahead-log.ts'

/** The number of zero bytes written to the spare file, to allocate its first blocks. */
const maxAllocatedBytes = 1024 * 1024

export interface Spare {
  readonly file: DiskFile
  /** The offset up to which the file's blocks are allocated. */
  readonly filledTo: number
}

/** Prepares the next segment's file in advance, so that a full disk is noticed while no write is waiting. */
export class SpareSegment {
  readonly #dependencies: WalDependencies
  readonly #space: SpaceWatch
  readonly #sizeBytes: number
  #preparing: Promise<Spare | undefined> | undefined

  constructor(dependencies: WalDependencies, space: SpaceWatch, sizeBytes: number) {
    this.#dependencies = dependencies
    this.#space = space
    this.#sizeBytes = sizeBytes
  }

  /** Prepares the file in the background. A full disk is reported and can be retried. Other errors are fatal. */
  prepare(): void {
    this.#preparing ??= this.#prepare().then(
      (spare) => {
        this.#space.recordAllocation('spare', false)
        return spare
      },
      (error: unknown) => {
        this.#preparing = undefined
        if (isDiskFull(error)) this.#space.recordAllocation('spare', true)
        else this.#dependencies.latch.fail(error)
        return undefined
      },
    )
  }

  /** Returns the prepared file, or creates it now, with at least the given size. */
  async take(sizeBytes: number): Promise<Spare> {
    const prepared = (await this.#preparing) ?? (await this.#prepare())
    this.#preparing = undefined
    this.#space.recordAllocation('spare', false)
    if (sizeBytes > this.#sizeBytes) await prepared.file.truncate(sizeBytes)
    return prepared
  }

  async close(): Promise<void> {
    const spare = await this.#preparing
    if (spare === undefined) return
    await spare.file.close()
    if (!this.#dependencies.latch.failed) await this.#remove()
  }

  async #prepare(): Promise<Spare> {
    const { disk, directory } = this.#dependencies
    const filledTo = Math.min(this.#sizeBytes, maxAllocatedBytes)
    try {
      const file = await createZeros(disk, sparePath(directory), this.#sizeBytes)
      try {
        await file.writeDurably(0, [Buffer.alloc(filledTo)])
      } catch (error) {
        await file.close()
        throw error
      }
      return { file, filledTo }
    } catch (error) {
      if (isDiskFull(error)) await this.#remove()
      throw error
    }
  }

  async #remove(): Promise<void> {
    await this.#dependencies.disk.remove(sparePath(this.#dependencies.directory))
  }
}
