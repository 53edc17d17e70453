import { withAnySignal } from '../../core/base/any-signal.ts'
import { InOrder } from '../../core/base/in-order.ts'
import { isAlthingError, withOutcome } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { staleToken } from '../../core/block/fencing.ts'
import type { Lock } from '../locks/lock-types.ts'
import { checkData } from './byte-source.ts'
import type { FileCallOptions, FileData, FileInfo } from './file-types.ts'

type FencedWrite = (data: FileData, isAppend: boolean, signal: AbortSignal) => Promise<FileInfo>

/** The only writer of a file, until it is closed or lost. Its writes are atomic, and happen in the order of the calls. */
export class FileWriter implements AsyncDisposable {
  readonly path: string
  readonly #lock: Lock
  readonly #write: FencedWrite
  readonly #inOrder = new InOrder()

  constructor(path: string, lock: Lock, write: FencedWrite) {
    this.path = path
    this.#lock = lock
    this.#write = write
  }

  /** Larger than that of every earlier writer of the file. */
  get token(): number {
    return this.#lock.token
  }

  /** Fires before another can write the file. Does not fire on `close`. */
  get lost(): AbortSignal {
    return this.#lock.lost
  }

  get isHeld(): boolean {
    return this.#lock.isHeld
  }

  /** Replaces the content. `lost` or `stale-token` when this is no longer the writer. */
  async write(data: FileData, options: FileCallOptions = {}): Promise<FileInfo> {
    return await this.#run(data, false, options)
  }

  async append(data: FileData, options: FileCallOptions = {}): Promise<FileInfo> {
    return await this.#run(data, true, options)
  }

  /** Waits for the writes that were started, and lets the next writer in. Idempotent. */
  async close(): Promise<void> {
    await this.#inOrder.run(() => this.#lock.release())
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  async #run(data: FileData, isAppend: boolean, options: FileCallOptions): Promise<FileInfo> {
    assertKnownOptions(options, ['signal'])
    checkData(data)
    return await this.#inOrder.run(async () => {
      const { isHeld, lost, fence } = this.#lock
      if (!isHeld) throw lost.aborted ? lost.reason : staleToken(fence)
      try {
        return await withAnySignal([options.signal, lost], (signal) => this.#write(data, isAppend, signal))
      } catch (error) {
        const isLoss = isAlthingError(error, 'aborted') && isAlthingError(lost.reason)
        throw isLoss ? withOutcome(lost.reason, error.outcome ?? 'unknown') : error
      }
    })
  }
}
