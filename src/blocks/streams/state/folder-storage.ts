import type { Disk, DiskFile } from '../../../core/contracts/world.ts'
import type { StateStorage } from './state-storage.ts'

const extension = '.run'

/** Stores a stream instance's state in a folder, with a file for each sorted run. */
export class FolderStorage implements StateStorage {
  readonly #disk: Disk
  readonly #folder: string
  readonly #files = new Map<string, Promise<DiskFile>>()
  #isMade = false

  constructor(disk: Disk, folder: string) {
    this.#disk = disk
    this.#folder = folder
  }

  async write(run: string, position: number, pieces: readonly Uint8Array[]): Promise<void> {
    if (!this.#isMade) await this.#make()
    await (await this.#fileOf(run, true)).write(position, pieces)
  }

  async finish(run: string): Promise<void> {
    await Promise.all([(await this.#fileOf(run, false)).sync(), this.#disk.syncDirectory(this.#folder)])
  }

  async read(run: string, position: number, length: number): Promise<Uint8Array> {
    return await (await this.#fileOf(run, false)).read(position, length)
  }

  async list(): Promise<string[]> {
    const names = await this.#disk.list(this.#folder)
    return names.filter((name) => name.endsWith(extension)).map((name) => name.slice(0, -extension.length))
  }

  async remove(run: string): Promise<void> {
    await this.#release(run)
    await this.#disk.remove(`${this.#folder}/${run}${extension}`)
  }

  async clear(): Promise<void> {
    for (const run of await this.list()) await this.remove(run)
    // The folder may hold files that are not ours.
    await this.#disk.remove(this.#folder).catch(() => {})
  }

  async close(): Promise<void> {
    await Promise.all([...this.#files.keys()].map((run) => this.#release(run)))
  }

  async #make(): Promise<void> {
    await this.#disk.makeDirectory(this.#folder)
    const parts = this.#folder.split('/')
    while (parts.pop() !== undefined) await this.#disk.syncDirectory(parts.join('/'))
    this.#isMade = true
  }

  #fileOf(run: string, create: boolean): Promise<DiskFile> {
    const file = this.#files.get(run) ?? this.#disk.open(`${this.#folder}/${run}${extension}`, { create })
    this.#files.set(run, file)
    return file
  }

  async #release(run: string): Promise<void> {
    const file = this.#files.get(run)
    this.#files.delete(run)
    await file?.then((open) => open.close()).catch(() => {})
  }
}
