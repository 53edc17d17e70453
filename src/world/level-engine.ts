// LevelDB as the embedded engine. Its native code is loaded when a store first outgrows its cache.
import { readdir, stat } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import type { ClassicLevel, GetOptions } from 'classic-level'
import { prefixEnd } from '../core/base/bytes.ts'
import { errorText } from '../core/base/error-text.ts'
import { AlthingError } from '../core/contracts/errors.ts'
import type { EngineRecord, EngineView, StorageEngine } from '../core/contracts/world.ts'
import type { EngineThreads, RecordReader } from './engine-threads.ts'
import { isDescriptorShortage } from '../core/base/descriptor-shortage.ts'
import { assertHeadroom, keepSpares, whenDescriptorsAllow, withSpares } from './descriptors.ts'

type Level = ClassicLevel<Buffer, Uint8Array>

const packageName = 'classic-level'

/** Keys are buffers, because `getSync` can truncate a string that is not ASCII. */
const encodings = { keyEncoding: 'buffer', valueEncoding: 'buffer' } as const

const settings = {
  ...encodings,
  // Uncompressed blocks are read straight from the mapped files, so the system's page cache is the only one.
  compression: false,
  cacheSize: 1024 * 1024,
  writeBufferSize: 8 * 1024 * 1024,
  maxFileSize: 8 * 1024 * 1024,
  // The first thousand files are memory-mapped, and need no descriptor.
  maxOpenFiles: 4_000,
  blockRestartInterval: 8,
} as const

const minChainedRecords = 128

/** Sorts after every key of a store. */
const noKey = Buffer.from('}')
/** Sorts after `noKey`, so that no file covers it. */
const noFile = Buffer.from('~')

export class LevelEngine implements StorageEngine {
  readonly #level: Level
  readonly #threads: EngineThreads
  /** Releases a view when it is garbage collected, since callers never close views. */
  readonly #views = new FinalizationRegistry<() => unknown>((release) => void release())
  readonly #epochs = new Set<{ readonly epoch: number }>()

  static async open(folder: string, isNew: boolean, threads: EngineThreads): Promise<LevelEngine> {
    const level: Level = new (loadLevel())(folder, {
      ...settings,
      createIfMissing: isNew,
      errorIfExists: isNew,
    })
    await translated(() => level.open())
    keepSpares()
    return new LevelEngine(level, threads)
  }

  private constructor(level: Level, threads: EngineThreads) {
    this.#level = level
    this.#threads = threads
  }

  get isSlow(): boolean {
    return this.#threads.isSlow
  }

  view(epoch?: number): EngineView {
    const snapshot = epoch === undefined ? this.#level.snapshot() : undefined
    const view = viewOf(this.#level, this.#threads, { ...encodings, snapshot })
    const held = { epoch: epoch ?? Number.POSITIVE_INFINITY }
    this.#epochs.add(held)
    this.#views.register(view, () => this.#epochs.delete(held) && snapshot?.close().catch(() => {}))
    return view
  }

  /**
   * Deletes a prefix, unless a view of those epochs is alive. Snapshots cannot protect such views: LevelDB would keep
   * the records in its last level, which it never compacts again.
   */
  async drop(prefix: string, from: number, end: number): Promise<boolean> {
    for (const { epoch } of this.#epochs) if (from <= epoch && epoch < end) return false
    const gte = bytesOf(prefix)
    const lt = bytesOf(prefixEnd(prefix) ?? '}')
    await this.#inTurn(async () => {
      await this.#level.clear({ gte, lt })
      await this.#compact(gte, lt)
    })
    return true
  }

  write(records: readonly EngineRecord[]): Promise<void> {
    if (records.length === 0) return setImmediate()
    return this.#inTurn(() => writeBatch(this.#level, records))
  }

  settle(): Promise<void> {
    return this.#inTurn(() => this.#compact(noFile, noFile))
  }

  close(): Promise<void> {
    return translated(() => this.#level.close())
  }

  /** Compacts a range. LevelDB first writes its in-memory table to a file, and removes the log. */
  async #compact(from: Buffer, to: Buffer): Promise<void> {
    await this.#level.compactRange(from, to)
    // Only a write reveals whether that failed. It is a last resort, as it makes the next file overlap later ones.
    if (!(await areLogsEmpty(this.#level.location).catch(() => false)))
      await this.#level.del(noKey, { sync: true })
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    return this.#threads.writes.run(() =>
      translated(async () => {
        // Once LevelDB has failed to make a table, it refuses every later write.
        await whenDescriptorsAllow(assertHeadroom)
        await work()
      }),
    )
  }
}

/** A chained batch is faster per record, but keeps its native memory until a full garbage collection. */
function writeBatch(level: Level, records: readonly EngineRecord[]): Promise<void> {
  if (records.length < minChainedRecords)
    return level.batch(
      records.map(([name, value]) =>
        value === undefined
          ? { type: 'del', key: bytesOf(name) }
          : { type: 'put', key: bytesOf(name), value },
      ),
    )
  const batch = level.batch()
  for (const [name, value] of records) {
    if (value === undefined) batch.del(bytesOf(name))
    else batch.put(bytesOf(name), value)
  }
  return batch.write()
}

/** For short keys, a loop is faster than `Buffer.from`. */
function bytesOf(key: string): Buffer {
  const bytes = Buffer.allocUnsafe(key.length)
  for (let i = 0; i < key.length; i++) bytes[i] = key.charCodeAt(i)
  return bytes
}

function viewOf(level: Level, threads: EngineThreads, options: GetOptions<Buffer, Uint8Array>): EngineView {
  const get = (key: string): Uint8Array | undefined => {
    try {
      return level.getSync(bytesOf(key), options)
    } catch (error) {
      throw engineError(error)
    }
  }
  // LevelDB opens each table at its first read, and needs the descriptor only to map it.
  const retryWithSpares = <T>(error: unknown, read: () => T): T => {
    if (!isDescriptorShortage(error)) throw error
    return withSpares(read)
  }
  const reader: RecordReader = {
    now(key) {
      try {
        return get(key)
      } catch (error) {
        return retryWithSpares(error, () => get(key))
      }
    },
    later: (keys) =>
      translated(() => level.getMany(keys.map(bytesOf), options)).catch((error: unknown) =>
        retryWithSpares(error, () => keys.map(get)),
      ),
  }
  return { get: (key) => threads.readOne(key, reader), getMany: (keys) => threads.read(keys, reader) }
}

async function areLogsEmpty(folder: string): Promise<boolean> {
  for (const name of await readdir(folder))
    if (name.endsWith('.log') && (await stat(join(folder, name))).size > 0) return false
  return true
}

/** Loads the package by a name that bundlers do not follow, since it looks for its binary beside its own files. */
function loadLevel(): typeof ClassicLevel {
  const load = createRequire(import.meta.url)
  try {
    return (load(packageName) as { readonly ClassicLevel: typeof ClassicLevel }).ClassicLevel
  } catch (cause) {
    const [reason] = errorText(cause).trim().split('\n')
    const problem = `a store that is larger than its cache needs the package ${packageName}, which cannot be loaded: ${reason}`
    throw new AlthingError('missing-guarantee', problem, { cause })
  }
}

async function translated<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    throw engineError(error)
  }
}

/** Classifies an error by its message, since LevelDB gives no codes. */
function engineError(error: unknown): AlthingError {
  const cause = (error as Error).cause ?? error
  const reason = errorText(cause)
  if (/No space left|quota exceeded|not enough space/i.test(reason))
    Object.assign(cause as Error, { code: 'ENOSPC' })
  if (/Too many open files|No file descriptors/i.test(reason))
    Object.assign(cause as Error, { code: 'EMFILE' })
  const isDamage = /Corruption|Invalid argument|does not exist|No such file/.test(reason)
  return new AlthingError(isDamage ? 'corrupt' : 'disk-failed', reason, { cause })
}
