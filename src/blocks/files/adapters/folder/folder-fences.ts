import { errorText } from '../../../../core/base/error-text.ts'
import type { BlobFence } from '../../../../core/contracts/blobs.ts'
import type { BlobCall } from '../blob-calls.ts'
import { staleFence } from '../../blob-rules.ts'
import type { Description } from './blob-file.ts'
import { type BlobFiles, fileNameOf } from './blob-files.ts'

const fenceTtlMs = 24 * 3_600_000
const sweepMs = 3_600_000

/** Stores the fencing tokens of a blob folder for a day. Each is an empty file whose etag is the token. */
export class FolderFences {
  readonly #files: BlobFiles
  #sweptMs = Number.NEGATIVE_INFINITY
  #sweep = Promise.resolve()
  #isClosed = false

  constructor(files: BlobFiles) {
    this.#files = files
  }

  /** Stores a new token, unless a higher one is stored. At most once an hour, it also removes expired tokens. */
  async raise(call: BlobCall, fence: BlobFence): Promise<void> {
    const files = this.#files
    const content = { key: fence.name, id: files.newId(), chunks: [], etag: () => String(fence.token) }
    await files.stage(call, content, (_, place) =>
      this.behind(fence, async () => {
        await place(pathOf(fence))
        await files.sync('fences')
      }),
    )
    const nowMs = files.world.clock.monotonicMs()
    if (nowMs < this.#sweptMs + sweepMs) return
    this.#sweptMs = nowMs
    this.#sweep = this.#sweep.then(() => this.#removeExpired())
  }

  /** Runs `work` unless the token is stale. The fence cannot be raised until `work` has ended. */
  behind<T>(fence: BlobFence | undefined, work: () => Promise<T>): Promise<T> {
    if (fence === undefined) return work()
    return this.#files.inTurn(pathOf(fence), async () => {
      const raised = await this.#files.describeKey('fences', fence.name)
      const token = raised === undefined || this.#isExpired(raised) ? 0 : Number(raised.etag)
      if (fence.token >= token) return await work()
      throw staleFence(fence, token, { token })
    })
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.#sweep
  }

  #isExpired({ modifiedMs }: Description): boolean {
    return this.#files.world.clock.wallMs() > modifiedMs + fenceTtlMs
  }

  async #removeExpired(): Promise<void> {
    const files = this.#files
    const warn = (error: unknown): [] => {
      files.world.logger.log(
        'warn',
        'could not delete an expired fencing token file from the blob folder; blobs are not affected',
        { error: errorText(error) },
      )
      return []
    }
    for (const name of await files.list('fences').catch(warn)) {
      if (this.#isClosed) return
      const path = `fences/${name}`
      const removeIfOld = async (): Promise<void> => {
        const raised = await files.describe(path)
        if (raised !== undefined && this.#isExpired(raised)) await files.remove(path)
      }
      await files.inTurn(path, removeIfOld).catch(warn)
    }
  }
}

function pathOf({ name }: BlobFence): string {
  return `fences/${fileNameOf(name)}`
}
