import { bytesFromText, textFromBytes } from '../../core/base/bytes.ts'
import { ifError, refusal } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import { replaceFile } from '../../core/contracts/replace-file.ts'
import type { IdWindow } from '../../protocols/snowflake/sequence.ts'
import type { Tenure, TenureRequest, TenureSource } from './tenure.ts'

const markFile = 'high-water-mark'

/**
 * The source of a Snowflake worker ID that the user assigns. With a directory, a file there keeps the high-water
 * mark, below which all used timestamps lie. Without one, IDs stay unique across a restart only if the clock has
 * moved forward.
 */
export class FixedWorker implements TenureSource {
  readonly #world: World
  readonly #worker: number
  readonly #directory: string | undefined
  #lock: Promise<{ release(): Promise<void> }> | undefined

  constructor(world: World, worker: number, directory: string | undefined) {
    this.#world = world
    this.#worker = worker
    this.#directory = directory
  }

  /** Throws `conflict` if another process has the directory, or `unavailable` if the clock is far behind the mark. */
  async claim({ now, after, beforeRenewal, reserveMs, lateMs }: TenureRequest): Promise<Tenure> {
    const directory = this.#directory
    if (directory === undefined) {
      // Without a mark, continue after the last used timestamp, unless the clock has stepped far back from it.
      const from = Math.max(now, after + 1, beforeRenewal - now <= lateMs ? beforeRenewal + 1 : 0)
      return fixedTenure(this.#worker, { from, until: Number.MAX_SAFE_INTEGER })
    }
    const { disk } = this.#world
    await disk.makeDirectory(directory)
    this.#lock ??= disk.lock(directory)
    await this.#lock.catch((error: unknown) => {
      this.#lock = undefined
      throw error
    })
    const mark = await this.#read(directory)
    if (mark - now > lateMs) {
      throw refusal(
        'unavailable',
        `the clock is ${mark - now} ms behind the last use of worker id ${this.#worker}; correct the clock, or wait for it to catch up`,
        { cause: 'clock-back', backMs: mark - now },
      )
    }
    const from = Math.max(now, after + 1, mark)
    const window = { from, until: from + reserveMs }
    await this.#write(directory, window.until)
    return fixedTenure(this.#worker, window, (until) => this.#write(directory, until))
  }

  async close(): Promise<void> {
    const lock = await this.#lock?.catch(() => undefined)
    this.#lock = undefined
    await lock?.release()
  }

  async #read(directory: string): Promise<number> {
    const bytes = await this.#world.disk.read(`${directory}/${markFile}`).catch(ifError('not-found'))
    if (bytes === undefined) return 0
    const text = textFromBytes(bytes)
    const mark = /^\d{1,15}\n$/.test(text) ? Number(text) : Number.NaN
    if (Number.isSafeInteger(mark)) return mark
    throw refusal('corrupt', `${directory}/${markFile} is damaged, or was written by an incompatible version`)
  }

  async #write(directory: string, until: number): Promise<void> {
    await replaceFile(this.#world.disk, `${directory}/${markFile}`, bytesFromText(`${until}\n`))
  }
}

/** A tenure that cannot be lost. `writeMark` saves the high-water mark, if there is a file for it. */
function fixedTenure(worker: number, window: IdWindow, writeMark?: (until: number) => Promise<void>): Tenure {
  const tenure = {
    worker,
    window,
    token: 0,
    isHeld: true,
    lost: new AbortController().signal,
    extend: async (until: number) => await writeMark?.(until),
    async release(usedUntil: number) {
      if (!tenure.isHeld) return
      tenure.isHeld = false
      await writeMark?.(usedUntil)
    },
  }
  return tenure
}
