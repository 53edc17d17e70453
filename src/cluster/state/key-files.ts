import { assert } from '../../core/base/assert.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { EngineRecord, StorageEngine } from '../../core/contracts/world.ts'
import {
  type Changes,
  noChanges,
  type SealedLayer,
  UnreadableKeys,
} from '../../core/model/layered-versions.ts'
import { versionBytes } from '../../core/model/store-size.ts'
import { closedError } from '../wal/failure-latch.ts'
import { cacheShares } from './cache-shares.ts'
import { engineFolders } from './engine-folders.ts'
import { dropFirstFormat, type FirstFormat, readFirstFormat } from './migrations/first-key-format.ts'
import {
  damage,
  type EngineOptions,
  HistoryFiles,
  noLongerOnDisk,
  reportUnreadable,
} from './history-files.ts'
import { KeyDirectory, SectionCache } from './key-directory.ts'
import { KeyFlush } from './key-flush.ts'
import { type DeadSegment, recordName, segmentPrefix } from './key-segments.ts'
import { StoredVersions } from './stored-versions.ts'

export interface KeyFilesOptions extends EngineOptions {
  /** Reports how many keys are done while files of the first format are converted. */
  converting?(keys: number): void
}

/** Reports a flush's progress from 0 to 1. The flush pauses until the returned promise resolves. */
type OnProgress = (share: number) => Promise<void> | undefined

const convertedAtOnceBytes = 24 * 1024 * 1024
/** A flush waits until this many dead segments (without live records) are dropped, which is more than it adds. */
const minDropped = 4

/**
 * A store's keys on disk, in two storage engines: `values` has the records, and `index` the directory that locates
 * them. A flush appends the recent changes in new segments, and then replaces the directory. See `key-records.ts`.
 */
export class KeyFiles {
  readonly number: number
  readonly history: HistoryFiles
  readonly #options: KeyFilesOptions
  readonly #values: StorageEngine
  readonly #index: StorageEngine
  readonly #sections: SectionCache
  #stored: StoredVersions
  #isFlushWaiting = false
  /** Drops dead segments after each flush. The next flush reports its failure. */
  #dropping = Promise.resolve()
  #flushing: Promise<unknown> = Promise.resolve()
  #closing: Promise<void> | undefined

  /** Opens the engines, or creates them durably if `isNew`. Rejects as `Disk.openEngine` does. */
  static async open(options: KeyFilesOptions, isNew: boolean): Promise<KeyFiles> {
    const { disk, directory, number } = options
    const engines: StorageEngine[] = []
    try {
      for (const folder of engineFolders(directory, number)) {
        assert(disk.openEngine !== undefined, 'the disk has an engine')
        if (isNew) await disk.makeDirectory(folder)
        engines.push(await disk.openEngine(folder, isNew))
      }
      const [values, index] = engines as [StorageEngine, StorageEngine]
      if (isNew) {
        await index.write([new KeyDirectory().headRecord()])
        await index.settle()
        await disk.syncDirectory(directory)
      }
      const files = new KeyFiles(options, values, index)
      await files.#load()
      return files
    } catch (error) {
      for (const engine of engines) await engine.close()
      throw isAlthingError(error, 'corrupt') ? damage(options, error) : error
    }
  }

  private constructor(options: KeyFilesOptions, values: StorageEngine, index: StorageEngine) {
    this.number = options.number
    this.history = new HistoryFiles(options)
    this.#options = options
    this.#values = values
    this.#index = index
    this.#sections = new SectionCache(cacheShares.sections * options.cacheBytes)
    this.#stored = this.#storedAt(new KeyDirectory())
  }

  get stored(): StoredVersions {
    return this.#stored
  }

  get flushes(): number {
    return this.#stored.options.directory.flushes
  }

  get isSlow(): boolean {
    return this.#values.isSlow === true
  }

  get isClosed(): boolean {
    return this.#closing !== undefined
  }

  /** Whether flush number `flushes` is still to be made. Throws `corrupt` unless it is the last one or the next. */
  lacksLayer(flushes: number): boolean {
    if (flushes === this.flushes || flushes === this.flushes + 1) return flushes > this.flushes
    throw damage(
      this.#options,
      `the key files (flush ${this.flushes}) do not match the snapshot (flush ${flushes})`,
    )
  }

  /**
   * Durably writes a layer of changes over {@link stored}, which then becomes the result. Allows one at a time. The
   * head is written last. After a crash before that, flushing the same layer again completes the files.
   */
  flush(sealed: SealedLayer, onProgress: OnProgress = () => undefined): Promise<void> {
    const flushing = this.#flush(sealed, onProgress)
    this.#flushing = flushing.then(() => this.#dropping).catch(() => undefined)
    return flushing
  }

  /** Closes the engines, and abandons a flush in progress. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#flushing.then(async () => {
      await this.history.close()
      await this.#values.close()
      await this.#index.close()
    })
    return this.#closing
  }

  async #load(): Promise<void> {
    const index = this.#index.view(0)
    const firstFormat = readFirstFormat(this.#stored.options.values, index)
    if (firstFormat !== undefined) await this.#convert(firstFormat)
    else this.#stored = this.#storedAt(KeyDirectory.read(index))
    if (this.#stored.options.directory.isConverted) await dropFirstFormat(this.#values, this.#index)
  }

  /** Converts from the first format. The old head stays until the end, so an interrupted conversion starts over. */
  async #convert({ flushes, pages }: FirstFormat): Promise<void> {
    let changes = noChanges()
    for (const page of pages) {
      for (const kv of page) {
        changes.added.set(kv.key, kv)
        changes.bytes += versionBytes(kv)
      }
      await this.#write(this.#values, [])
      if (changes.bytes < convertedAtOnceBytes) continue
      this.#stored = this.#storedAt(await this.#writeChanges(changes, flushes))
      this.#options.converting?.(this.#stored.size)
      changes = noChanges()
    }
    const directory = await this.#writeChanges(changes, flushes)
    directory.isConverted = true
    await this.#commit(directory)
  }

  async #flush({ layer, place }: SealedLayer, onProgress: OnProgress): Promise<void> {
    try {
      this.#isFlushWaiting = true
      await this.#dropping
      this.#isFlushWaiting = false
      const directory = await this.#writeChanges(
        layer.changes,
        this.flushes + 1,
        layer.removedKeys(),
        onProgress,
      )
      assert(directory.keyCount === layer.size, 'the pages list every key', { keys: layer.size })
      await this.#commit(directory)
      place.versions = this.#stored
      this.#dropping = this.#dropDeadSegments(directory.segments.dead)
    } catch (error) {
      const isNewDamage = isAlthingError(error, 'corrupt') && !(error instanceof UnreadableKeys)
      throw isNewDamage ? damage(this.#options, error) : error
    }
  }

  async #writeChanges(
    changes: Changes,
    flushes: number,
    removed: Iterable<string> = [],
    onProgress?: OnProgress,
  ): Promise<KeyDirectory> {
    const flush = new KeyFlush(this.#stored, changes, removed, flushes)
    for (const records of flush.writes()) {
      await this.#write(this.#values, records)
      await onProgress?.(flush.progress)
    }
    return flush.directory
  }

  async #commit(directory: KeyDirectory): Promise<void> {
    for (const part of directory.partRecords()) await this.#write(this.#index, [part])
    await this.#values.settle()
    await this.#index.settle()
    await this.#write(this.#index, [directory.headRecord()])
    await this.#index.settle()
    this.#stored = this.#storedAt(directory)
    this.#sections.keepOnly(directory.sections)
  }

  /** Drops dead segments, and removes them from `dead`. It stops early for a waiting flush, and resumes after that. */
  async #dropDeadSegments(dead: Set<DeadSegment>): Promise<void> {
    const allowedToRemain = dead.size - minDropped
    for (const segment of dead) {
      if (this.isClosed || (this.#isFlushWaiting && dead.size <= allowedToRemain)) return
      if (await this.#drop(segment)) dead.delete(segment)
    }
  }

  async #drop({ serial, records, from, end }: DeadSegment): Promise<boolean> {
    const prefix = segmentPrefix(serial)
    if (this.#values.drop !== undefined) return this.#values.drop(prefix, from, end)
    await this.#values.write(Array.from({ length: records }, (_, i) => [recordName(prefix, i), undefined]))
    return true
  }

  #write(engine: StorageEngine, records: readonly EngineRecord[]): Promise<void> {
    if (this.isClosed) throw closedError()
    return engine.write(records)
  }

  #storedAt(directory: KeyDirectory): StoredVersions {
    return new StoredVersions({
      values: this.#values.view(directory.flushes),
      directory,
      sections: this.#sections,
      cacheBytes: cacheShares.reads * this.#options.cacheBytes,
      unreadable: (cause) => (this.isClosed ? noLongerOnDisk() : reportUnreadable(this.#options, cause)),
    })
  }
}
