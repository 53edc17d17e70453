import { AlthingError } from '../../core/contracts/errors.ts'
import type { Disk, DiskFile } from '../../core/contracts/world.ts'

/** A `Disk` in memory, on which `memory:` stores keep their snapshots. Nothing is durable, and nothing fails. */
export class MemoryFiles implements Disk {
  readonly #files = new Map<string, MemoryContent>()

  async open(path: string, options: { readonly create?: boolean } = {}): Promise<DiskFile> {
    if (options.create === true && !this.#files.has(path))
      this.#files.set(path, { bytes: Buffer.alloc(0), size: 0 })
    return new MemoryFile(this.#contentOf(path))
  }

  async read(path: string): Promise<Uint8Array> {
    const content = this.#contentOf(path)
    return Uint8Array.from(content.bytes.subarray(0, content.size))
  }

  async list(directory: string): Promise<string[]> {
    const prefix = `${directory}/`
    const paths = [...this.#files.keys()].filter((path) => path.startsWith(prefix))
    return paths.map((path) => path.slice(prefix.length)).sort()
  }

  async makeDirectory(): Promise<void> {}

  async rename(from: string, to: string): Promise<void> {
    const content = this.#contentOf(from)
    this.#files.delete(from)
    this.#files.set(to, content)
  }

  async remove(path: string): Promise<void> {
    this.#files.delete(path)
  }

  async syncDirectory(): Promise<void> {}

  async freeBytes(): Promise<number | undefined> {
    return undefined
  }

  async lock(): Promise<{ release(): Promise<void> }> {
    return { release: async () => {} }
  }

  #contentOf(path: string): MemoryContent {
    const content = this.#files.get(path)
    if (content === undefined) throw new AlthingError('not-found', `${path} does not exist`)
    return content
  }
}

interface MemoryContent {
  /** Grows by doubling. The bytes beyond `size` are zero. */
  bytes: Buffer
  size: number
}

class MemoryFile implements DiskFile {
  readonly #content: MemoryContent

  constructor(content: MemoryContent) {
    this.#content = content
  }

  async size(): Promise<number> {
    return this.#content.size
  }

  async read(offset: number, length: number): Promise<Uint8Array> {
    const { bytes, size } = this.#content
    return Uint8Array.from(bytes.subarray(Math.min(offset, size), Math.min(offset + length, size)))
  }

  async write(offset: number, chunks: readonly Uint8Array[]): Promise<void> {
    let at = offset
    for (const chunk of chunks) {
      this.#resize(Math.max(this.#content.size, at + chunk.byteLength))
      this.#content.bytes.set(chunk, at)
      at += chunk.byteLength
    }
  }

  writeDurably(offset: number, chunks: readonly Uint8Array[]): Promise<void> {
    return this.write(offset, chunks)
  }

  async sync(): Promise<void> {}

  async truncate(size: number): Promise<void> {
    if (size < this.#content.size) this.#content.bytes.fill(0, size, this.#content.size)
    this.#resize(size)
  }

  async close(): Promise<void> {}

  #resize(size: number): void {
    if (size > this.#content.bytes.length) {
      const bytes = Buffer.alloc(Math.max(size, 2 * this.#content.bytes.length))
      this.#content.bytes.copy(bytes)
      this.#content.bytes = bytes
    }
    this.#content.size = size
  }
}
