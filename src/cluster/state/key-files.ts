import { assert } from '../../core/base/assert.ts'
import { errorText } from '../../core/base/error-text.ts'
import { type AlthingError, isAlthingError } from '../../core/contracts/errors.ts'
import type { Disk, EngineRecord, StorageEngine } from '../../core/contracts/world.ts'
import { type Changes, type SealedLayer, UnreadableKeys } from '../../core/model/layered-versions.ts'
import { closedError, corruptFile } from '../wal/failure-latch.ts'
import { engineFolders } from './engine-folders.ts'
import { PageDirectory, PageRewrite } from './key-pages.ts'
import {
  checksumKey,
  encodeVersion,
  firstHead,
  type Head,
  headRecord,
  readHead,
  valueKey,
} from './key-records.ts'
import { StoredVersions } from './stored-versions.ts'

export interface KeyFilesOptions {
  readonly disk: Disk
  readonly directory: string
  /** Names the engines' folders within `directory`. */
  readonly number: number
  readonly cacheBytes: number
  /** A read has found damage. It throws the same error. */
  damaged(error: AlthingError): void
}

/** One write is about a millisecond of work for the loop. */
const writeRecordsMax = 256
const writeBytesMax = 128 * 1024

/** A store's keys on disk: two engines, and the flushes that change them. See `key-records.ts` for their content. */
export class KeyFiles {
  readonly number: number
  readonly #options: KeyFilesOptions
  readonly #values: StorageEngine
  readonly #index: StorageEngine
  #stored: StoredVersions
  #flushing: Promise<unknown> = Promise.resolve()
  #closing: Promise<void> | undefined

  /** Rejects as `Disk.openEngine` does. New files are durable when resolved. */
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
        await index.write([headRecord(firstHead)])
        await index.settle()
        await disk.syncDirectory(directory)
      }
      return new KeyFiles(options, values, index)
    } catch (error) {
      for (const engine of engines) await engine.close()
      throw isAlthingError(error, 'corrupt') ? damage(options, error) : error
    }
  }

  private constructor(options: KeyFilesOptions, values: StorageEngine, index: StorageEngine) {
    this.number = options.number
    this.#options = options
    this.#values = values
    this.#index = index
    const view = index.view()
    const head = readHead(view)
    this.#stored = this.#storedAt(head, PageDirectory.read(view, head.directoryIds))
  }

  get stored(): StoredVersions {
    return this.#stored
  }

  get flushes(): number {
    return this.#stored.options.head.flushes
  }

  get isClosed(): boolean {
    return this.#closing !== undefined
  }

  /** Whether the flush with this number is still to be made. Throws `corrupt` when it is neither the last nor the next. */
  lacksLayer(flushes: number): boolean {
    if (flushes === this.flushes || flushes === this.flushes + 1) return flushes > this.flushes
    throw damage(
      this.#options,
      `the keys are of flush ${this.flushes}, but the snapshot is of flush ${flushes}`,
    )
  }

  /**
   * Writes a layer that lies directly on {@link stored}, and puts the result in its place. Durable when resolved. One at a time.
   * The head is written last. Until then the files hold any part of the layer, and a flush of the same layer completes them.
   */
  flush(sealed: SealedLayer, onProgress: (share: number) => void = () => {}): Promise<void> {
    const flushing = this.#flush(sealed, onProgress)
    this.#flushing = flushing.catch(() => undefined)
    return flushing
  }

  /** Gives up a flush that is under way. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#flushing.then(async () => {
      await this.#values.close()
      await this.#index.close()
    })
    return this.#closing
  }

  async #flush({ layer, place }: SealedLayer, onProgress: (share: number) => void): Promise<void> {
    const { added, updated, removed } = layer.changes
    let written = 0
    const checksums: EngineRecord[] = []
    for (const records of inWrites(valueRecords(layer.changes, checksums))) {
      await this.#write(this.#values, records)
      await this.#write(this.#index, checksums.splice(0))
      written += records.length
      onProgress(written / (added.size + updated.size + removed.size))
    }
    const { index, head, directory } = this.#stored.options
    const rewrite = new PageRewrite(index, head, directory)
    try {
      for (const records of inWrites(rewrite.records(layer.changes))) await this.#write(this.#index, records)
    } catch (error) {
      throw isAlthingError(error, 'corrupt') ? damage(this.#options, error) : error
    }
    const { result } = rewrite
    assert(result.directory.keyCount === layer.size, 'the pages list every key', { keys: layer.size })
    await this.#values.settle()
    await this.#index.settle()
    await this.#write(this.#index, [headRecord(result.head)])
    await this.#index.settle()
    this.#stored = this.#storedAt(result.head, result.directory)
    place.versions = this.#stored
  }

  #write(engine: StorageEngine, records: readonly EngineRecord[]): Promise<void> {
    if (this.isClosed) throw closedError()
    return engine.write(records)
  }

  #storedAt(head: Head, directory: PageDirectory): StoredVersions {
    const { cacheBytes, damaged } = this.#options
    const unreadable = (cause: unknown): AlthingError => {
      if (this.isClosed)
        return new UnreadableKeys('unavailable', 'this state of the store is no longer there')
      const error = isAlthingError(cause, 'disk-failed') ? cause : damage(this.#options, cause)
      damaged(error)
      return new UnreadableKeys(error.code, error.message, { details: error.details })
    }
    const views = { values: this.#values.view(), index: this.#index.view() }
    return new StoredVersions({ ...views, head, directory, cacheBytes, unreadable })
  }
}

function damage(
  { directory, number }: Pick<KeyFilesOptions, 'directory' | 'number'>,
  cause: unknown,
): AlthingError {
  return corruptFile(`${directory}/keys-${number}-*`, undefined, errorText(cause))
}

/** Adds the record for the index to `checksums` before it yields a value's. */
function* valueRecords(
  { added, updated, removed }: Changes,
  checksums: EngineRecord[],
): Generator<EngineRecord> {
  for (const tree of [added, updated]) {
    for (const kv of tree.values()) {
      const { value, checksum } = encodeVersion(kv)
      checksums.push([checksumKey(kv.key), checksum])
      yield [valueKey(kv.key), value]
    }
  }
  for (const [key] of removed.entries()) {
    checksums.push([checksumKey(key), undefined])
    yield [valueKey(key), undefined]
  }
}

function* inWrites(records: Iterable<EngineRecord>): Generator<EngineRecord[]> {
  let write: EngineRecord[] = []
  let bytes = 0
  for (const record of records) {
    bytes += record[1]?.byteLength ?? 0
    if (write.push(record) < writeRecordsMax && bytes < writeBytesMax) continue
    yield write
    write = []
    bytes = 0
  }
  if (write.length > 0) yield write
}
