import type { Disk, DiskFile } from '../../../core/contracts/world.ts'

interface Entry {
  readonly file: Promise<DiskFile>
  users: number
}

const maxOpen = 64

/** Keeps the files that were used last open. Opening one costs more than reading a chunk. */
export class OpenFiles {
  readonly #disk: Disk
  /** The least recently used first. */
  readonly #entries = new Map<string, Entry>()

  constructor(disk: Disk) {
    this.#disk = disk
  }

  async use<T>(name: string, create: boolean, work: (file: DiskFile) => Promise<T>): Promise<T> {
    const entry = this.#entries.get(name) ?? { file: this.#disk.open(name, { create }), users: 0 }
    this.#entries.delete(name)
    this.#entries.set(name, entry)
    entry.users++
    try {
      if (this.#entries.size > maxOpen) void this.close(this.#entries.keys().next().value as string)
      return await work(await entry.file)
    } catch (error) {
      if (this.#entries.get(name) === entry) this.#entries.delete(name)
      throw error
    } finally {
      if (--entry.users === 0 && this.#entries.get(name) !== entry) await release(entry)
    }
  }

  /** A file in use is closed by its last user. Never rejects. */
  async close(name: string): Promise<void> {
    const entry = this.#entries.get(name)
    this.#entries.delete(name)
    if (entry?.users === 0) await release(entry)
  }
}

/** Nothing here is synced, and a damaged chunk is noticed when it is read. */
async function release({ file }: Entry): Promise<void> {
  await file.then((opened) => opened.close()).catch(() => {})
}
