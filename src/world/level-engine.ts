// LevelDB as the embedded engine. Its native code is loaded when a store first outgrows its cache.
import { createRequire } from 'node:module'
import type { ClassicLevel } from 'classic-level'
import { errorText } from '../core/base/error-text.ts'
import type { InOrder } from '../core/base/in-order.ts'
import { AlthingError } from '../core/contracts/errors.ts'
import type { EngineRecord, EngineView, StorageEngine } from '../core/contracts/world.ts'

type Level = ClassicLevel<Buffer, Uint8Array>
type Snapshot = ReturnType<Level['snapshot']>

const packageName = 'classic-level'

/** Keys are buffers: `getSync` can cut a string short that is not ASCII. */
const encodings = { keyEncoding: 'buffer', valueEncoding: 'buffer' } as const

const settings = {
  ...encodings,
  // Uncompressed blocks are read straight from the mapped files, so the system's page cache is the only one.
  compression: false,
  cacheSize: 1024 * 1024,
  // One flush of the default cache becomes one file.
  writeBufferSize: 32 * 1024 * 1024,
  maxFileSize: 8 * 1024 * 1024,
  blockRestartInterval: 8,
} as const

/** Behind every key of a store. */
const noKey = Buffer.from('}')
/** Behind that too, so no file covers it. */
const noFile = Buffer.from('~')

export class LevelEngine implements StorageEngine {
  readonly #level: Level
  readonly #writes: InOrder
  /** Nobody closes a view: frozen states are dropped like any object. */
  readonly #views = new FinalizationRegistry<Snapshot>((snapshot) => void snapshot.close().catch(() => {}))

  /** A write can wait long for a compaction, on one of the four threads that also sync the log. So all engines of a disk take turns in `writes`. */
  static async open(folder: string, isNew: boolean, writes: InOrder): Promise<LevelEngine> {
    const level: Level = new (loadLevel())(folder, {
      ...settings,
      createIfMissing: isNew,
      errorIfExists: isNew,
    })
    await translated(() => level.open())
    return new LevelEngine(level, writes)
  }

  private constructor(level: Level, writes: InOrder) {
    this.#level = level
    this.#writes = writes
  }

  view(): EngineView {
    const level = this.#level
    const options = { ...encodings, snapshot: level.snapshot() }
    const view: EngineView = {
      get(key) {
        try {
          return level.getSync(Buffer.from(key, 'latin1'), options)
        } catch (error) {
          throw engineError(error)
        }
      },
    }
    this.#views.register(view, options.snapshot)
    return view
  }

  write(records: readonly EngineRecord[]): Promise<void> {
    return this.#inTurn(() => {
      const batch = this.#level.batch()
      for (const [key, value] of records) {
        if (value === undefined) batch.del(Buffer.from(key, 'latin1'))
        else batch.put(Buffer.from(key, 'latin1'), value)
      }
      return batch.write()
    })
  }

  settle(): Promise<void> {
    return this.#inTurn(async () => {
      // This writes the table in memory to a file, and reports no failure. The write after it does.
      await this.#level.compactRange(noFile, noFile)
      await this.#level.del(noKey, { sync: true })
    })
  }

  close(): Promise<void> {
    return translated(() => this.#level.close())
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    return this.#writes.run(() => translated(work))
  }
}

/** By a name that bundlers do not follow: the package looks for its binary beside its own files. */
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

async function translated(work: () => Promise<void>): Promise<void> {
  try {
    await work()
  } catch (error) {
    throw engineError(error)
  }
}

/** LevelDB gives only a text. */
function engineError(error: unknown): AlthingError {
  const cause = (error as Error).cause ?? error
  const reason = errorText(cause)
  if (/No space left|quota exceeded|not enough space/i.test(reason))
    Object.assign(cause as Error, { code: 'ENOSPC' })
  const isDamage = /Corruption|Invalid argument|does not exist|No such file/.test(reason)
  return new AlthingError(isDamage ? 'corrupt' : 'disk-failed', reason, { cause })
}
