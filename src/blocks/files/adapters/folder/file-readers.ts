import { ifError } from '../../../../core/contracts/errors.ts'
import type { Disk, DiskFile } from '../../../../core/contracts/world.ts'

export interface FileReader {
  /** Resolves to `undefined` if there is no such file. */
  readonly file: Promise<DiskFile | undefined>
  /** True once a change of the path has closed the file. */
  isEvicted: boolean
  close(): Promise<void>
}

/** Tracks open files. Where the disk cannot replace an open file, a change first evicts the readers of its path. */
export class FileReaders {
  readonly #disk: Disk
  readonly #open = new Set<FileReader & { readonly path: string }>()
  readonly #changes = new Map<string, Promise<unknown>>()

  constructor(disk: Disk) {
    this.#disk = disk
  }

  /** Opens a file, after waiting for any change of its path that is in flight. */
  async open(path: string): Promise<FileReader> {
    while (this.#changes.has(path)) await this.#changes.get(path)
    const file = this.#disk.open(path).catch(ifError('not-found'))
    const close = async (): Promise<void> => {
      try {
        await (await file.catch(() => undefined))?.close()
      } finally {
        this.#open.delete(reader)
      }
    }
    const reader = { path, file, isEvicted: false, close }
    this.#open.add(reader)
    return reader
  }

  /** Runs a rename onto the path, or its removal. The caller runs only one at a time for each path. */
  async change(path: string, work: () => Promise<void>): Promise<void> {
    if (this.#disk.pinsOpenFiles !== true) return await work()
    const readers = [...this.#open].filter((reader) => reader.path === path)
    for (const reader of readers) reader.isEvicted = true
    const done = Promise.allSettled(readers.map((reader) => reader.close())).then(work)
    this.#changes.set(
      path,
      Promise.allSettled([done]).then(() => this.#changes.delete(path)),
    )
    await done
  }
}
