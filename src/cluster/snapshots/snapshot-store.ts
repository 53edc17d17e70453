import { InOrder } from '../../core/base/in-order.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { Disk } from '../../core/contracts/world.ts'
import type { SnapshotMeta } from '../../protocols/raft/types.ts'
import { closedError, corruptFile, type FailureLatch } from '../wal/failure-latch.ts'
import type { Chunks } from './content-digest.ts'
import { blockBytesDefault } from './format.ts'
import { SnapshotFileReader, type SnapshotReader } from './reader.ts'
import { SnapshotFileReceiver, type SnapshotReceiver } from './receiver.ts'
import { SnapshotFileWriter } from './writer.ts'

const fileNamePattern = /^(snapshot-\d{16}-\d{16})\.(?:snap|state)$/

export type SnapshotSuffix = '.snap' | '.state'

/** The snapshot files of one group. Only the newest counts. Older ones are removed once nobody reads them. */
export class SnapshotStore {
  readonly #disk: Disk
  readonly #directory: string
  /** Runs disk writes. After one has failed, it refuses all further ones. `guardNew` tolerates a full disk. */
  readonly #latch: FailureLatch
  readonly #blockBytes: number
  readonly #onSaved: (meta: SnapshotMeta) => void
  /** The number of open readers, by file name. */
  readonly #readers = new Map<string, number>()
  #fileNames: string[] = []
  #suffix: SnapshotSuffix = '.snap'
  #temporaries = 0
  readonly #saving = new Set<Promise<void>>()
  #receivers: SnapshotFileReceiver[] = []
  #isClosed = false
  readonly #steps = new InOrder()

  /** `saved` is called for each snapshot that becomes durable here, whether written or received. */
  constructor(
    disk: Disk,
    directory: string,
    latch: FailureLatch,
    blockBytes: number = blockBytesDefault,
    saved: (meta: SnapshotMeta) => void = () => {},
  ) {
    this.#onSaved = saved
    this.#disk = disk
    this.#directory = directory
    this.#latch = latch
    this.#blockBytes = blockBytes
  }

  /** Uses this suffix for all snapshots, and renames the existing ones. Call it before {@link load}. */
  async useSuffix(suffix: SnapshotSuffix): Promise<void> {
    this.#suffix = suffix
    for (const name of await this.#disk.list(this.#directory)) {
      const wanted = name.replace(fileNamePattern, `$1${suffix}`)
      if (wanted !== name)
        await this.#disk.rename(`${this.#directory}/${name}`, `${this.#directory}/${wanted}`)
    }
  }

  /** Lists the files, and returns the newest one's metadata. Throws `corrupt` if its header is damaged. */
  async load(): Promise<SnapshotMeta | undefined> {
    this.#fileNames = (await this.#disk.list(this.#directory)).filter((name) => fileNamePattern.test(name))
    const reader = await this.open()
    try {
      if (reader !== undefined && !this.#fileNames.at(-1)?.startsWith(baseName(reader.meta))) {
        throw corruptFile(
          `${this.#directory}/${this.#fileNames.at(-1)}`,
          0,
          'the file contains a different snapshot than its name says',
        )
      }
      return reader?.meta
    } finally {
      await reader?.close()
    }
  }

  /** Writes a snapshot durably. Rejects with `no-space`, and changes nothing, if the disk is full. */
  save(meta: SnapshotMeta, chunks: Chunks): Promise<void> {
    const saving = this.#save(meta, chunks).finally(() => this.#saving.delete(saving))
    this.#saving.add(saving)
    return saving
  }

  async #save(meta: SnapshotMeta, chunks: Chunks): Promise<void> {
    const path = this.#temporaryPath('save')
    try {
      await this.#write(path, meta, chunks)
      await this.#install(path, meta)
    } catch (error) {
      if (!this.#latch.failed) await this.#disk.remove(path)
      throw error
    }
  }

  async #write(path: string, meta: SnapshotMeta, chunks: Chunks): Promise<void> {
    const latch = this.#latch
    const file = await latch.guardNew(() => this.#disk.open(path, { create: true }))
    try {
      const writer = new SnapshotFileWriter(file, meta, this.#blockBytes)
      await latch.guardNew(() => writer.start())
      for await (const chunk of chunks) {
        if (this.#isClosed) throw closedError()
        await latch.guardNew(() => writer.add(chunk))
      }
      await latch.guardNew(() => writer.finish())
    } finally {
      await file.close()
    }
  }

  async open(): Promise<SnapshotReader | undefined> {
    const name = this.#fileNames.at(-1)
    if (name === undefined) return undefined
    // Count the reader before the first await, so that a save that ends meanwhile keeps the file.
    this.#readers.set(name, (this.#readers.get(name) ?? 0) + 1)
    const path = `${this.#directory}/${name}`
    try {
      const file = await this.#disk.open(path)
      return await SnapshotFileReader.open(file, path, () => this.#release(name))
    } catch (error) {
      await this.#release(name)
      throw error
    }
  }

  receive(meta: SnapshotMeta, transferId: number): SnapshotReceiver {
    const receiver = new SnapshotFileReceiver({
      disk: this.#disk,
      latch: this.#latch,
      temporaryPath: this.#temporaryPath(`receive-${transferId}`),
      meta,
      install: (path, whole) => this.#install(path, whole),
    })
    this.#receivers = [...this.#receivers.filter(({ isOver }) => !isOver), receiver]
    return receiver
  }

  /** Aborts and awaits all saves and transfers, so that the folder can be removed. Rejects if the disk fails. */
  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.allSettled(this.#saving)
    if (!this.#latch.failed) for (const receiver of this.#receivers) await receiver.abort()
    await this.#steps.idle
  }

  #install(temporaryPath: string, meta: SnapshotMeta): Promise<void> {
    return this.#inOrder(async () => {
      const name = baseName(meta) + this.#suffix
      const newest = this.#fileNames.at(-1)
      if (newest !== undefined && name < newest) {
        // A newer snapshot was installed while this one was being written.
        await this.#disk.remove(temporaryPath)
        return
      }
      await this.#latch.guardNew(() => this.#disk.rename(temporaryPath, `${this.#directory}/${name}`))
      await this.#disk.syncDirectory(this.#directory)
      if (newest !== name) this.#fileNames.push(name)
      this.#onSaved(meta)
      await this.#removeOlder()
    })
  }

  async #removeOlder(): Promise<void> {
    const newest = this.#fileNames.at(-1)
    const unread = this.#fileNames.filter((name) => name !== newest && !this.#readers.has(name))
    for (const name of unread) await this.#disk.remove(`${this.#directory}/${name}`)
    this.#fileNames = this.#fileNames.filter((name) => !unread.includes(name))
  }

  async #release(name: string): Promise<void> {
    const count = (this.#readers.get(name) ?? 1) - 1
    if (count > 0) {
      this.#readers.set(name, count)
      return
    }
    this.#readers.delete(name)
    // After a close, the folder may belong to another store, with a file of the same name.
    if (this.#isClosed || this.#latch.failed) return
    if (name !== this.#fileNames.at(-1)) await this.#inOrder(() => this.#removeOlder())
  }

  #temporaryPath(kind: string): string {
    this.#temporaries++
    return `${this.#directory}/snapshot-${kind}-${this.#temporaries}.tmp`
  }

  /** Runs `work` after all earlier steps. Any error but a full disk marks the whole storage as failed. */
  #inOrder(work: () => Promise<void>): Promise<void> {
    return this.#steps.run(async () => {
      this.#latch.check()
      try {
        await work()
      } catch (error) {
        throw isAlthingError(error, 'no-space') ? error : this.#latch.fail(error)
      }
    })
  }
}

/** Pads the numbers, so that sorting by name sorts by index. */
function baseName(meta: SnapshotMeta): string {
  return `snapshot-${String(meta.index).padStart(16, '0')}-${String(meta.term).padStart(16, '0')}`
}
