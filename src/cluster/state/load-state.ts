import { assert } from '../../core/base/assert.ts'
import type { World } from '../../core/contracts/world.ts'
import { History } from '../../core/model/history.ts'
import { everyKey } from '../../core/model/key-span.ts'
import { LayeredVersions, noChanges, type SealedLayer } from '../../core/model/layered-versions.ts'
import { runInSlices } from '../replication/in-slices.ts'
import { closedError } from '../wal/failure-latch.ts'
import { cacheShares } from './cache-shares.ts'
import { CheckpointReader, isCheckpoint, signatureBytes } from './checkpoint.ts'
import type { KeyFiles } from './key-files.ts'
import { copyToMemory, type CreateFiles, KeySpill } from './key-spill.ts'
import type { ModelKeys, StateReader } from './state-form.ts'

export interface LoadOptions {
  readonly world: World
  readonly cacheBytes: number
  readonly reader: StateReader
  readonly createFiles: CreateFiles
  openFiles(number: number): Promise<KeyFiles>
  isWanted(): boolean
}

export interface LoadedState {
  /** Switches the model to the loaded state. */
  readonly adopt: () => void
  /** Absent if all keys are in memory. */
  readonly files?: KeyFiles | undefined
  /** The changes of an interrupted flush, which must be repeated. */
  readonly unflushed?: SealedLayer | undefined
  /** True if the files were filled from a whole snapshot, so that no checkpoint refers to them yet. */
  readonly isImported?: boolean
  /** True if all keys were copied into memory. The snapshot file still needs the files. */
  readonly isLeaving?: boolean
}

const progressEveryMs = 5_000

/** Loads a snapshot file, a checkpoint or a whole store, without blocking the event loop. May reject with `corrupt`. */
export async function loadState(
  chunks: AsyncIterable<Uint8Array>,
  options: LoadOptions,
): Promise<LoadedState> {
  let loader: CheckpointLoader | SnapshotLoader | undefined
  let pending: Uint8Array = new Uint8Array(0)
  try {
    for await (const chunk of chunks) {
      pending = pending.length === 0 ? chunk : Buffer.concat([pending, chunk])
      if (loader === undefined && pending.length < signatureBytes) continue
      loader ??= isCheckpoint(pending) ? new CheckpointLoader(options) : new SnapshotLoader(options)
      await loader.add(pending)
      pending = new Uint8Array(0)
    }
    return await (loader ?? new SnapshotLoader(options)).finish()
  } catch (error) {
    await loader?.files?.close()
    throw error
  }
}

/** Loads a whole snapshot. It stays valid until a checkpoint replaces it, so an interrupted move starts over. */
class SnapshotLoader {
  readonly #options: LoadOptions
  readonly #spill: KeySpill
  #loggedAtMs = Number.NEGATIVE_INFINITY

  constructor(options: LoadOptions) {
    this.#options = options
    this.#spill = new KeySpill(options.reader.keys, options.cacheBytes, options.createFiles)
  }

  get files(): KeyFiles | undefined {
    return this.#spill.files
  }

  async add(chunk: Uint8Array): Promise<void> {
    const { reader, cacheBytes, world } = this.#options
    await runToCompletion(this.#options, reader.add(chunk))
    const { history } = reader
    const hasFlushed = await this.#spill.spillIfNeeded(history?.recordBytes)
    const { files } = this
    if (files === undefined || !(hasFlushed || (history?.recordBytes ?? 0) > cacheBytes)) return
    const { clock, logger, onProgress } = world
    const dueRevision = history === undefined ? 0 : files.history.dueRevision(history)
    if (history !== undefined && dueRevision > 0)
      for await (const _ of files.history.move(history, dueRevision)) onProgress?.()
    onProgress?.()
    if (clock.monotonicMs() - this.#loggedAtMs < progressEveryMs) return
    this.#loggedAtMs = clock.monotonicMs()
    logger.log('info', 'moving the keys of a snapshot to disk, because they do not fit in the memory cache', {
      keys: reader.keys.versions.size,
    })
  }

  async finish(): Promise<LoadedState> {
    const { files } = this
    return {
      adopt: await runToCompletion(this.#options, this.#options.reader.finish()),
      files,
      isImported: files !== undefined,
    }
  }
}

/** Loads a checkpoint: it opens the key files that the checkpoint refers to, and lays its recent changes over them. */
class CheckpointLoader {
  files: KeyFiles | undefined
  readonly #options: LoadOptions
  readonly #reader: CheckpointReader

  constructor(options: LoadOptions) {
    this.#reader = new CheckpointReader(options.reader)
    this.#options = options
  }

  async add(chunk: Uint8Array): Promise<void> {
    await runToCompletion(this.#options, this.#reader.add(chunk))
    const { header } = this.#reader
    if (header === undefined || this.files !== undefined) return
    this.files = await this.#options.openFiles(header.number)
    this.#reader.needsChanges = this.files.lacksLayer(header.flushes)
  }

  async finish(): Promise<LoadedState> {
    const options = this.#options
    const { sums } = this.#reader.finish()
    const { files } = this
    assert(files !== undefined, 'a checkpoint begins with its header')
    const { needsChanges, changes, leased, history: pagesOnDisk } = this.#reader
    const current = new LayeredVersions({ versions: files.stored }, needsChanges ? changes : noChanges())
    const history =
      pagesOnDisk &&
      options.reader.history?.after(
        pagesOnDisk.compactRevision,
        await files.history.open(pagesOnDisk, pagesOnDisk.pages),
      )
    const storedBytes = history === undefined ? 0 : history.bytes - history.recordBytes
    const finish = (versions: ModelKeys['versions'], itsHistory: History | undefined) =>
      runToCompletion(options, options.reader.finish({ versions, sums, leased }, itsHistory))
    // A store that has become small moves back into memory.
    if (sums.bytes + storedBytes < cacheShares.smallAtStart * options.cacheBytes) {
      const versions = await runToCompletion(options, copyToMemory(current))
      const inMemory = history && (await runToCompletion(options, historyInMemory(history)))
      return { adopt: await finish(versions, inMemory), files, isLeaving: true }
    }
    const unflushed = needsChanges ? current.seal() : undefined
    return { adopt: await finish(current, history), files, unflushed }
  }
}

function* historyInMemory(history: History): Generator<void, History, undefined> {
  const copy = new History().after(history.compactRevision)
  let count = 0
  for (const event of history.events(everyKey, history.compactRevision + 1, Infinity)) {
    copy.appendEvent(event)
    if (++count % 512 === 0) yield
  }
  return copy
}

async function runToCompletion<T>(
  { world, isWanted }: LoadOptions,
  work: Generator<void, T, undefined>,
): Promise<T> {
  const result = await runInSlices(world, work, isWanted)
  if (result === undefined) throw closedError()
  return result.value
}
