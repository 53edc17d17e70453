import { errorText } from '../../core/base/error-text.ts'
import { AlthingError, isAlthingError, refusal } from '../../core/contracts/errors.ts'

/**
 * Records a node's first disk failure, and fails every later call with the same cause. Retrying is unsafe,
 * since a second fsync may report success for data that was lost.
 */
export class FailureLatch {
  readonly #directory: string
  #failure: AlthingError | undefined

  constructor(directory: string) {
    this.#directory = directory
  }

  get failed(): boolean {
    return this.#failure !== undefined
  }

  /** Throws once the disk has failed. */
  check(): void {
    if (this.#failure !== undefined) throw this.#failure
  }

  /** Records a failure, and returns the first one that was recorded. */
  fail(cause: unknown): AlthingError {
    this.#failure ??= new AlthingError('disk-failed', this.#message(cause), { outcome: 'unknown', cause })
    return this.#failure
  }

  /** Runs a disk operation. If it fails, the whole storage is marked as failed. */
  async guard<T>(work: () => Promise<T>): Promise<T> {
    this.check()
    try {
      return await work()
    } catch (error) {
      throw this.fail(error)
    }
  }

  /**
   * Like {@link guard}, for a new file that nothing depends on yet. A full disk only throws `no-space`, and
   * the caller removes the file.
   */
  async guardNew<T>(work: () => Promise<T>): Promise<T> {
    this.check()
    try {
      return await work()
    } catch (error) {
      if (!isDiskFull(error)) throw this.fail(error)
      throw new AlthingError(
        'no-space',
        `there is no room for a new file in ${this.#directory}: free disk space`,
        { outcome: 'none', cause: error },
      )
    }
  }

  #message(cause: unknown): string {
    const reason = errorText(cause)
    const advice = isDiskFull(cause) ? 'Make room on the disk' : 'Check the disk'
    return `a write to ${this.#directory} failed (${reason}), so the node stops. ${advice}, then restart the node`
  }
}

export function isDiskFull(error: unknown): boolean {
  if (typeof error !== 'object' || error === null) return false
  if ('code' in error && (error.code === 'ENOSPC' || error.code === 'EDQUOT')) return true
  return 'cause' in error && error.cause !== error && isDiskFull(error.cause)
}

export function closedError(): AlthingError {
  return refusal('closed', 'the storage is closed')
}

/** Builds the `corrupt` error for a damaged file: its path, the offset, the reason, and how to recover. */
export function corruptFile(path: string, offset: number | undefined, reason: string): AlthingError {
  return new AlthingError(
    'corrupt',
    `${path} is damaged${offset === undefined ? '' : ` at offset ${offset}`}: ${reason}. Nothing was changed. Rebuild this node: keep its folder aside, ` +
      'and let a new member with an empty folder take its place (althing member replace ID). If it is the only member, or the cluster runs pbft, restore a backup',
    { details: { file: path, offset } },
  )
}

/** Runs `decode`, and adds the file and offset to any `corrupt` error that it throws. */
export function inFile<T>(path: string, offset: number, decode: () => T): T {
  try {
    return decode()
  } catch (error) {
    if (isAlthingError(error, 'corrupt')) throw corruptFile(path, offset, error.message)
    throw error
  }
}
