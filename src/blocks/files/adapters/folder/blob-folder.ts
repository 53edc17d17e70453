import type { Blobs } from '../../../../core/contracts/blobs.ts'
import { MemoryFiles } from '../../../../cluster/snapshots/memory-files.ts'
import { makeDirectoryDurably } from '../../../../cluster/storage/disk-node-storage.ts'
import { closedBlobs } from '../blob-calls.ts'
import { BlobFiles, type FolderWorld } from './blob-files.ts'
import { FolderBlobs, type FolderParts } from './folder-blobs.ts'
import { FolderFences } from './folder-fences.ts'
import { FolderUploads } from './folder-uploads.ts'
import { KeyIndex } from './key-index.ts'

export interface BlobFolderOptions {
  /** A directory on the world's disk. Without it, everything is kept in memory. */
  readonly directory?: string | undefined
  /** Writes fail with `no-space` if they would leave less than this free. Default 256 MiB. */
  readonly spaceLowBytes?: number | undefined
}

const folders = ['keys', 'uploads', 'parts', 'fences', 'tmp']

/** Blob storage in a local folder. This process locks the folder, and opens any number of clients on it. */
export class BlobFolder {
  readonly #parts: FolderParts
  readonly #lock: { release(): Promise<void> }
  readonly #clients = new Set<Blobs>()
  #closing: Promise<void> | undefined

  /** Rejects with `conflict` if another process has locked the folder, or with `disk-failed`. */
  static async open(world: FolderWorld, options: BlobFolderOptions = {}): Promise<BlobFolder> {
    const { directory = 'memory', spaceLowBytes = 256 * 1024 * 1024 } = options
    const durability = options.directory === undefined ? 'memory' : 'disk'
    const disk = durability === 'memory' ? new MemoryFiles() : world.disk
    const files = new BlobFiles({ ...world, disk }, directory, spaceLowBytes)
    const uploads = new FolderUploads(files)
    await makeDirectoryDurably(disk, directory)
    const lock = await disk.lock(directory)
    try {
      for (const folder of folders) await files.makeFolder(folder)
      // A process that crashed may have left changes that are visible but not yet durable.
      await disk.syncDirectory(directory)
      for (const folder of folders) await files.sync(folder)
      await files.empty('tmp')
      await uploads.tidy()
    } catch (error) {
      await lock.release()
      throw error
    }
    const index = new KeyIndex(files)
    return new BlobFolder({ durability, files, uploads, index, fences: new FolderFences(files) }, lock)
  }

  private constructor(parts: FolderParts, lock: { release(): Promise<void> }) {
    this.#parts = parts
    this.#lock = lock
  }

  async openBlobs(): Promise<Blobs> {
    if (this.#closing !== undefined) throw closedBlobs()
    const client: Blobs = new FolderBlobs(this.#parts, () => this.#clients.delete(client))
    this.#clients.add(client)
    return client
  }

  /** Closes the clients too. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    await Promise.all([...this.#clients].map((client) => client.close()))
    await this.#parts.fences.close()
    await this.#lock.release()
  }
}
