import { InOrder } from '../../../core/base/in-order.ts'
import { ifError, invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { FenceStamp } from '../../../core/block/fencing.ts'
import { randomId } from '../../../core/block/names.ts'
import { checkStamp, refusedStamp } from './stamp-check.ts'

/** File names are padded to the digits of the largest token, so that they sort by token. */
const tokenDigits = 16
/** A read gives up if a new writer has replaced the file this many times in a row. */
const maxReads = 100

export interface GuardedContent {
  readonly content: Uint8Array
  /** The fencing token with which the content was written. */
  readonly token: number
}

/**
 * A file protected by fencing tokens, for processes on one machine. Each holder atomically writes its own
 * version into a folder, and readers get the version with the highest token. A stale holder can therefore
 * never overwrite newer content.
 */
export class GuardedFile {
  readonly #world: Pick<World, 'disk' | 'random'>
  readonly #folder: string
  #hasFolder = false
  readonly #writes = new InOrder()

  /** Uses `folder`, relative to the world's data folder. The first write creates it. It must hold nothing else. */
  constructor(world: Pick<World, 'disk' | 'random'>, folder: string) {
    if (typeof folder !== 'string' || folder.length === 0 || folder.split('/').includes('..')) {
      throw invalidArgument('folder', folder, 'the path of a folder below the data folder')
    }
    this.#world = world
    this.#folder = folder
  }

  /**
   * Replaces the content durably.
   * @throws `stale-token` if a newer holder has written, or `invalid-argument` for the stamp of a read lock
   * or semaphore.
   */
  async write(stamp: FenceStamp, content: Uint8Array): Promise<void> {
    checkStamp(stamp)
    if (stamp.kind !== undefined) {
      throw invalidArgument(
        'stamp.kind',
        stamp.kind,
        'omitted: a guarded file needs a write lock or a leadership',
      )
    }
    await this.#writes.run(() => this.#write(stamp, content))
  }

  /** Returns the content written with the highest token, or `undefined` if nothing was written. */
  async read(): Promise<GuardedContent | undefined> {
    for (let reads = 0; reads < maxReads; reads++) {
      const token = (await this.#tokens()).at(-1)
      if (token === undefined) return undefined
      // If the file is gone, a later holder has written since, and removed it.
      const content = await this.#world.disk.read(this.#path(nameOf(token))).catch(ifError('not-found'))
      if (content !== undefined) return { token, content }
    }
    throw refusal('overloaded', `${this.#folder} was replaced ${maxReads} times while it was read`)
  }

  async #write(stamp: FenceStamp, content: Uint8Array): Promise<void> {
    const { disk } = this.#world
    await this.#refuseStale(stamp)
    await this.#makeFolder()
    const name = nameOf(stamp.token)
    const temporary = this.#path(`${name}.${randomId(this.#world)}.new`)
    try {
      const file = await disk.open(temporary, { create: true })
      try {
        await file.writeDurably(0, [content])
        await file.sync()
      } finally {
        await file.close()
      }
      await disk.rename(temporary, this.#path(name))
    } catch (error) {
      // A later holder may have removed the temporary file. The error is then `stale-token`.
      await this.#refuseStale(stamp)
      throw error
    }
    await disk.syncDirectory(this.#folder)
    await this.#removeBelow(stamp.token)
    await this.#refuseStale(stamp)
  }

  /** The folder's own entry must be durable before its files can be. */
  async #makeFolder(): Promise<void> {
    if (this.#hasFolder) return
    const { disk } = this.#world
    await disk.makeDirectory(this.#folder)
    const parents = this.#folder.split('/').slice(0, -1)
    for (let depth = parents.length; depth >= 0; depth--) {
      await disk.syncDirectory(parents.slice(0, depth).join('/') || '.')
    }
    this.#hasFolder = true
  }

  async #refuseStale(stamp: FenceStamp): Promise<void> {
    const newest = (await this.#tokens()).at(-1) ?? 0
    if (newest <= stamp.token) return
    await this.#removeBelow(newest)
    throw refusedStamp(this.#folder, stamp, `file ${this.#folder}`)
  }

  async #tokens(): Promise<readonly number[]> {
    return (await this.#world.disk.list(this.#folder)).flatMap((name) => {
      const token = tokenOf(name)
      return token === undefined || name.endsWith('.new') ? [] : [token]
    })
  }

  /** Removes the files of earlier holders, including their unfinished ones. */
  async #removeBelow(token: number): Promise<void> {
    for (const name of await this.#world.disk.list(this.#folder)) {
      const other = tokenOf(name)
      if (other !== undefined && other < token) await this.#world.disk.remove(this.#path(name))
    }
  }

  #path(name: string): string {
    return `${this.#folder}/${name}`
  }
}

function nameOf(token: number): string {
  return String(token).padStart(tokenDigits, '0')
}

function tokenOf(name: string): number | undefined {
  const match = /^(\d{16})(?:\.[0-9a-f]{16}\.new)?$/.exec(name)
  return match === null ? undefined : Number(match[1])
}
