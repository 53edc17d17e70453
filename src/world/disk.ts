import { constants } from 'node:fs/promises'
import * as fs from 'node:fs/promises'
import path from 'node:path'
import { AlthingError, invalidArgument, isAlthingError } from '../core/contracts/errors.ts'
import type { Disk, DiskFile, Logger, StorageEngine } from '../core/contracts/world.ts'
import { EngineThreads } from './engine-threads.ts'
import { NodeFile } from './file.ts'
import { renameEntry, syncFolder } from './folder-entries.ts'
import { lockDirectory } from './folder-lock.ts'
import { expandHome } from './home-folder.ts'
import { LevelEngine } from './level-engine.ts'
import { makeFolder } from './make-folder.ts'
import { fileReason } from './system-errors.ts'
import { assertHeadroom, whenDescriptorsAllow } from './descriptors.ts'

/** The real disk, confined to one folder. Calls that need a file descriptor wait for one, except `lock`. */
export class NodeDisk implements Disk {
  readonly pinsOpenFiles?: boolean = process.platform === 'win32'
  readonly #root: string
  readonly #engineThreads = new EngineThreads()
  readonly #logger: Logger | undefined

  constructor(dataFolder: string, logger?: Logger) {
    this.#logger = logger
    this.#root = path.resolve(expandHome(dataFolder))
  }

  reaching(file: string): Disk {
    return path.isAbsolute(file) ? new NodeDisk(path.dirname(file), this.#logger) : this
  }

  async open(name: string, options: { readonly create?: boolean } = {}): Promise<DiskFile> {
    const full = this.#resolve(name)
    const flags = constants.O_RDWR | (options.create === true ? constants.O_CREAT : 0)
    return this.#withDescriptor(name, () => NodeFile.open(full, flags))
  }

  read(name: string): Promise<Uint8Array> {
    return this.#withDescriptor(name, () => fs.readFile(this.#resolve(name)))
  }

  async list(directory: string): Promise<string[]> {
    try {
      return (await this.#withDescriptor(directory, () => fs.readdir(this.#resolve(directory)))).sort()
    } catch (error) {
      if (isAlthingError(error, 'not-found')) return []
      throw error
    }
  }

  async makeDirectory(name: string): Promise<void> {
    const full = this.#resolve(name)
    await translated(name, async () => {
      const first = await makeFolder(full, 0o700)
      // `syncDirectory` cannot reach the folders above the data folder, so they are synced here.
      if (first !== undefined && this.#root.startsWith(first))
        await syncFolders(path.dirname(first), this.#root)
    })
  }

  rename(from: string, to: string): Promise<void> {
    return translated(from, () => renameEntry(this.#resolve(from), this.#resolve(to)))
  }

  remove(name: string): Promise<void> {
    return translated(name, () => removeEntry(this.#resolve(name)))
  }

  async freeBytes(directory: string): Promise<number | undefined> {
    return translated(directory, async () => {
      const { bavail, bsize } = await fs.statfs(this.#resolve(directory))
      return bavail * bsize
    })
  }

  syncDirectory(name: string): Promise<void> {
    return this.#withDescriptor(name, () => syncFolder(this.#resolve(name)))
  }

  async lock(directory: string): Promise<{ release(): Promise<void> }> {
    await this.makeDirectory(directory)
    const full = this.#resolve(directory)
    return translated(full, () => lockDirectory(full))
  }

  async openEngine(directory: string, isNew: boolean): Promise<StorageEngine> {
    await this.#withDescriptor(directory, assertHeadroom)
    const engine = await LevelEngine.open(this.#resolve(directory), isNew, this.#engineThreads)
    // LevelDB renames a file at each opening, and does not sync the folder.
    await this.syncDirectory(directory).catch(async (error: unknown) => {
      await engine.close()
      throw error
    })
    return engine
  }

  #withDescriptor<T>(name: string, call: () => T | Promise<T>): Promise<T> {
    const report = (error: unknown): void =>
      this.#logger?.log(
        'warn',
        'waiting for a free file descriptor, because this process has too many open files; raise the limit (ulimit -n)',
        { error: fileReason(error) },
      )
    return translated(name, () => whenDescriptorsAllow(call, report))
  }

  #resolve(name: string): string {
    const full = path.resolve(this.#root, name)
    if (full !== this.#root && !full.startsWith(this.#root + path.sep)) {
      throw invalidArgument('path', name, 'a path inside the data folder')
    }
    return full
  }
}

async function removeEntry(full: string): Promise<void> {
  try {
    await fs.rm(full, { force: true })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_FS_EISDIR') throw error
    await fs.rmdir(full)
  }
}

/** Syncs each folder from the parent of `bottom` up to `top`. */
async function syncFolders(top: string, bottom: string): Promise<void> {
  for (let full = path.dirname(bottom); full.length >= top.length; full = path.dirname(full)) {
    await syncFolder(full)
    if (full === path.dirname(full)) return
  }
}

/** Runs a file system call, and converts its failure to an `AlthingError`. */
export async function translated<T>(name: string, call: () => Promise<T>): Promise<T> {
  try {
    return await call()
  } catch (error) {
    throw diskError(name, error)
  }
}

function diskError(name: string, error: unknown): AlthingError {
  if (error instanceof AlthingError) return error
  const isMissing = (error as NodeJS.ErrnoException).code === 'ENOENT'
  // A system error usually includes the full path already.
  const place = (error as NodeJS.ErrnoException).path === undefined ? `${name}: ` : ''
  return new AlthingError(isMissing ? 'not-found' : 'disk-failed', place + fileReason(error), {
    cause: error,
  })
}
