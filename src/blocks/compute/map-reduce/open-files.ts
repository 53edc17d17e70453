import type { Disk, DiskFile } from '../../../core/contracts/world.ts'

interface Entry {
  readonly file: Promise<DiskFile>
  users: number
}

const maxOpen = 64

/** An LRU cache of open files, since opening a file costs more than reading a chunk. */
export class OpenFiles {
  readonly #disk: Disk
  /** Ordered from least to most recently used. */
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

  /** Closes a file now, or leaves that to its last user if it is in use. Never rejects. */
  async close(name: string): Promise<void> {
    const entry = this.#entries.get(name)
    this.#entries.delete(name)
    if (entry?.users === 0) await release(entry)
  }
}

/** Ignores errors: these files are never synced, and a damaged chunk is detected when it is read. */
async function release({ file }: Entry): Promise<void> {
  await file.then((opened) => opened.close()).catch(() => {})
}
