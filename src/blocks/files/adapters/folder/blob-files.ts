import { createHash } from 'node:crypto'
import { InOrder } from '../../../../core/base/in-order.ts'
import { refusal } from '../../../../core/contracts/errors.ts'
import type { World } from '../../../../core/contracts/world.ts'
import type { BlobCall } from '../blob-calls.ts'
import { type Description, type NewBlobFile, readBlobFile, readChunks, writeBlobFile } from './blob-file.ts'
import { FileReaders } from './file-readers.ts'

export type FolderWorld = Pick<World, 'disk' | 'clock' | 'timers' | 'random' | 'logger'>

/** A file is named after the hash of its key, so no file system has a say in which keys are allowed or equal. */
export function fileNameOf(key: string): string {
  return createHash('sha256').update(key).digest('hex')
}

/** The files below one folder. Each appears whole, by a rename. Paths are relative to the folder. */
export class BlobFiles {
  readonly world: FolderWorld
  readonly #directory: string
  readonly #spaceLowBytes: number
  readonly #readers: FileReaders
  /** Only of paths that are being changed. */
  readonly #turns = new Map<string, InOrder>()

  constructor(world: FolderWorld, directory: string, spaceLowBytes: number) {
    this.world = world
    this.#readers = new FileReaders(world.disk)
    this.#directory = directory
    this.#spaceLowBytes = spaceLowBytes
  }

  /** 24 digits: it must not look like an MD5. */
  newId(): string {
    return Buffer.from(this.world.random.bytes(12)).toString('hex')
  }

  /** Work on one path takes turns. */
  async inTurn<T>(path: string, work: () => Promise<T>): Promise<T> {
    const turns = this.#turns.get(path) ?? new InOrder()
    this.#turns.set(path, turns)
    const result = turns.run(work)
    const { idle } = turns
    try {
      return await result
    } finally {
      if (turns.idle === idle) this.#turns.delete(path)
    }
  }

  /** Resolves when the changes of the path that have begun are durable, or have failed. */
  async settled(path: string): Promise<void> {
    await this.#turns.get(path)?.idle
  }

  /** Writes a durable file without a name. `publish` may give it one, by calling `place` once; else it is removed. */
  async stage<T>(
    call: BlobCall,
    content: NewBlobFile,
    publish: (description: Description, place: (path: string) => Promise<void>) => Promise<T>,
  ): Promise<T> {
    const { disk, clock } = this.world
    const staged = this.#full(`tmp/${content.id}`)
    let isPlaced = false
    try {
      const file = await disk.open(staged, { create: true })
      let description: Description
      try {
        const beforeWrite = (bytes: number): Promise<void> => this.#assertRoom(call, bytes)
        description = await writeBlobFile(file, content, () => clock.wallMs(), beforeWrite)
        call.step()
        await file.sync()
      } finally {
        await file.close()
      }
      return await publish(description, async (path) => {
        call.commit()
        await this.#readers.change(this.#full(path), () => disk.rename(staged, this.#full(path)))
        isPlaced = true
      })
    } finally {
      // What cannot be removed now is removed at the next start.
      if (!isPlaced) await disk.remove(staged).catch(() => {})
    }
  }

  /** `undefined` when there is no such file. Throws `corrupt`. */
  async describe(path: string): Promise<Description | undefined> {
    for (;;) {
      const reader = await this.#readers.open(this.#full(path))
      try {
        const file = await reader.file
        return file && (await readBlobFile(file, this.#full(path))).description
      } catch (error) {
        if (!reader.isEvicted) throw error
      } finally {
        await reader.close()
      }
    }
  }

  /** As {@link BlobFiles.describe}, of the file that `folder` has for a key. */
  async describeKey(folder: string, key: string): Promise<Description | undefined> {
    const path = `${folder}/${fileNameOf(key)}`
    const found = await this.describe(path)
    if (found === undefined || found.key === key) return found
    throw refusal(
      'corrupt',
      `${this.#full(path)} is damaged: it should hold the blob ${key}, but holds ${found.key}`,
    )
  }

  /** Bytes of the described version. Throws `not-found` when the path has another by now. */
  async *read(
    path: string,
    { key, id }: Description,
    start?: number,
    end?: number,
  ): AsyncGenerator<Uint8Array> {
    const replaced = () => refusal('not-found', `${key} was replaced or deleted before it was read`)
    const reader = await this.#readers.open(this.#full(path))
    try {
      const file = await reader.file
      const found = file && (await readBlobFile(file, this.#full(path)))
      if (file === undefined || found?.description.id !== id) throw replaced()
      yield* readChunks(file, found, start, end)
    } catch (error) {
      throw reader.isEvicted ? replaced() : error
    } finally {
      await reader.close()
    }
  }

  list(folder: string): Promise<string[]> {
    return this.world.disk.list(this.#full(folder))
  }

  makeFolder(folder: string): Promise<void> {
    return this.world.disk.makeDirectory(this.#full(folder))
  }

  remove(path: string): Promise<void> {
    return this.#readers.change(this.#full(path), () => this.world.disk.remove(this.#full(path)))
  }

  async empty(folder: string): Promise<void> {
    for (const name of await this.list(folder)) await this.remove(`${folder}/${name}`)
  }

  sync(folder: string): Promise<void> {
    return this.world.disk.syncDirectory(this.#full(folder))
  }

  /** A store on the same disk stops when it cannot write, so blobs leave it some room. */
  async #assertRoom(call: BlobCall, bytes: number): Promise<void> {
    call.step()
    const free = await this.world.disk.freeBytes(this.#directory)
    if (free === undefined || free - bytes >= this.#spaceLowBytes) return
    throw refusal('no-space', `the disk has only ${free} bytes free: delete blobs, or make room on it`)
  }

  #full(path: string): string {
    return `${this.#directory}/${path}`
  }
}
