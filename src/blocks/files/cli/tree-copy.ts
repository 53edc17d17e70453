import { backoffMs } from '../../../core/base/backoff.ts'
import { sharedAbortController } from '../../../core/base/shared-abort.ts'
import { type ErrorCode, isAlthingError } from '../../../core/contracts/errors.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { fileReason } from '../../../world/system-errors.ts'
import { type Content, type CopyPlace, type Found, maxSmallBytes } from './copy-place.ts'
import { WorkBudget } from './work-budget.ts'

export interface CopyTotals {
  files: number
  directories: number
  bytes: number
  /** Files that were left alone because the target already had them. */
  kept: number
  /** Links and special files. */
  skipped: number
  failed: number
}

export interface TreeCopyOptions {
  readonly world: World
  readonly skipExisting: boolean
  /** Called for each entry that is skipped or fails. */
  onLeftOut(how: 'skipped' | 'failed', path: string, reason: string): void
}

const mebibyte = 1_024 * 1_024
/** Enough for 640 small files, which fill several shared blobs, or for two large ones with a block in memory each. */
const budgetBytes = 160 * mebibyte
const directoriesAtOnce = 32
/** The retries take about half a minute in total, enough for a cluster to recover from losing a node. */
const maxAttempts = 8
const backoff = { minMs: 250, maxMs: 10_000 }
/** These errors affect only one entry. After any other, such as a full disk, the rest would fail too. */
const entryCodes: readonly ErrorCode[] = ['invalid-argument', 'not-found', 'conflict', 'corrupt', 'too-large']
const entrySystemCodes = [
  'EACCES',
  'EPERM',
  'ENOENT',
  'ENOTDIR',
  'EISDIR',
  'EEXIST',
  'ENAMETOOLONG',
  'EILSEQ',
]

/** Copies files and trees for `althing fs cp`, many at a time. Each file reserves its memory from a shared budget. */
export class TreeCopy {
  readonly totals: CopyTotals = { files: 0, directories: 0, bytes: 0, kept: 0, skipped: 0, failed: 0 }
  readonly #options: TreeCopyOptions
  readonly #files = new WorkBudget(budgetBytes)
  readonly #directories = new WorkBudget(directoriesAtOnce)
  readonly #stop = sharedAbortController()

  constructor(options: TreeCopyOptions) {
    this.#options = options
  }

  /** Resolves once the next entry may be added. The copying may continue until {@link TreeCopy.finish}. */
  async add(found: Found, from: CopyPlace, to: CopyPlace): Promise<void> {
    if (found.kind === 'other') {
      this.totals.skipped++
      this.#options.onLeftOut('skipped', from.shown, `it is ${found.what}`)
    } else if (found.kind === 'file') {
      const { size } = found
      // A large file holds at most one block of 64 MiB in memory, plus what is read ahead.
      const cost = size <= maxSmallBytes ? maxSmallBytes : Math.min(size, 64 * mebibyte) + 4 * mebibyte
      await this.#files.start(cost, () => this.#guarded(from.shown, () => this.#file(size, from, to)))
    } else {
      const work = () => this.#guarded(from.shown, () => this.#directory(from, to))
      // Without a free slot, copy inline. Waiting could deadlock, since the directories that hold slots may wait too.
      await (this.#directories.hasRoom(1) ? this.#directories.start(1, work) : work())
    }
  }

  /** Copies a source that cannot be read twice, such as standard input, and so is not retried. */
  async stream(content: AsyncIterable<Uint8Array>, to: CopyPlace): Promise<void> {
    if (!(await this.#isKept(to))) await this.#write(content, to)
  }

  /** Waits for all copying. Rejects with the failure that ended the copy early, if any. */
  async finish(): Promise<void> {
    await this.#directories.idle()
    await this.#files.idle()
    this.#stop.signal.throwIfAborted()
  }

  async #directory(from: CopyPlace, to: CopyPlace): Promise<void> {
    await this.#retried(() => to.makeDirectory())
    this.totals.directories++
    for await (const { name, stat } of from.children()) {
      if (this.#stop.signal.aborted) return
      const path = `${from.shown.replace(/\/$/, '')}/${name}`
      await this.#guarded(path, () => this.add(stat(), from.child(name), to.child(name)))
    }
  }

  #file(size: number, from: CopyPlace, to: CopyPlace): Promise<void> {
    return this.#retried(async () => {
      if (!(await this.#isKept(to))) await this.#write(await from.read(size, this.#stop.signal), to)
    })
  }

  async #isKept(to: CopyPlace): Promise<boolean> {
    const isKept = this.#options.skipExisting && (await to.stat())?.kind === 'file'
    if (isKept) this.totals.kept++
    return isKept
  }

  async #write(content: Content, to: CopyPlace): Promise<void> {
    const { totals } = this
    let passed = 0
    async function* counted(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
      for await (const chunk of chunks) {
        passed += chunk.length
        totals.bytes += chunk.length
        yield chunk
      }
    }
    try {
      await to.write(content instanceof Uint8Array ? content : counted(content), this.#stop.signal)
    } catch (error) {
      totals.bytes -= passed
      throw error
    }
    if (content instanceof Uint8Array) totals.bytes += content.length
    totals.files++
  }

  /** Retries a step whatever its outcome was, which is safe since each replaces its whole target. */
  async #retried(step: () => Promise<void>): Promise<void> {
    const { world } = this.#options
    for (let attempt = 0; ; attempt++) {
      try {
        return await step()
      } catch (error) {
        if (!isAlthingError(error) || !error.retryable || attempt + 1 === maxAttempts) throw error
        await pause(world, backoffMs(world.random, backoff, attempt), this.#stop.signal, true)
        if (this.#stop.signal.aborted) throw error
      }
    }
  }

  /** Runs `work`, and either counts its failure or stops the whole copy. Never rejects. */
  async #guarded(path: string, work: () => Promise<void>): Promise<void> {
    try {
      if (!this.#stop.signal.aborted) await work()
    } catch (error) {
      if (this.#stop.signal.aborted) return
      if (!concernsOneEntry(error)) return this.#stop.abort(error)
      this.totals.failed++
      this.#options.onLeftOut('failed', path, isAlthingError(error) ? error.message : fileReason(error))
    }
  }
}

function concernsOneEntry(error: unknown): boolean {
  return isAlthingError(error)
    ? entryCodes.includes(error.code) && error.details?.['reason'] !== 'wrong-blobs'
    : entrySystemCodes.includes((error as NodeJS.ErrnoException).code ?? '')
}
