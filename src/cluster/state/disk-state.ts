import { errorText } from '../../core/base/error-text.ts'
import { InOrder } from '../../core/base/in-order.ts'
import { runToEnd } from '../../core/base/run-to-end.ts'
import { isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import { LayeredVersions, type SealedLayer } from '../../core/model/layered-versions.ts'
import type { StoreModel } from '../../core/model/store-model.ts'
import type { GroupFiles } from '../storage/group-files.ts'
import { cacheShares } from './cache-shares.ts'
import { writeCheckpoint } from './checkpoint.ts'
import { removeEngines } from './engine-folders.ts'
import { KeyFiles } from './key-files.ts'
import { copyToMemory, layOver } from './key-spill.ts'
import { loadState } from './load-state.ts'

export interface DiskStateEvents {
  /** The keys on disk cannot be read or written: the copy must stop. */
  failed(cause: unknown): void
  /** Writing has got further, and is not behind. */
  caughtUp(): void
}

/** The part of the work on a layer that its checkpoint is taken to be. */
const savingShare = 1 / 3
/** Reading so much takes about a tenth of a second. */
const copiedAtOnceBytesMax = 6 * 1024 * 1024

/**
 * Keeps a store's keys on disk while they are too many for its cache.
 *
 *     apply -> recent changes -> checkpoint (the snapshot file, with these changes) -> flush -> engines
 *
 * The engines are written only with changes that a durable checkpoint holds, and the next checkpoint waits for that flush. So after a crash, the newest
 * snapshot file and the engines give exactly the state at that file's index. A small store has no engines, and its snapshots are whole.
 */
export class DiskState {
  readonly cacheBytes: number
  readonly #world: World
  readonly #folder: GroupFiles
  readonly #model: StoreModel
  /** Whatever opens, closes or removes engines. */
  readonly #steps = new InOrder()
  #events: DiskStateEvents | undefined
  #files: KeyFiles | undefined
  /** No longer read by the model, but the newest snapshot file may still name them. */
  #retired: KeyFiles[] = []
  /** Sealed for a checkpoint, and not being flushed yet. */
  #sealed: SealedLayer | undefined
  /** Never rejects; resolves with whether the layer was flushed. */
  #flushed = Promise.resolve(true)
  #isFlushing = false
  #isSaving = false
  /** How far the checkpoint and its flush are, from 0 to 1. */
  #progress = 0
  #needsSnapshot = false
  #hasMoved = false
  #mayCreate = true
  #hasEngine = true
  #isClosed = false

  constructor(world: World, folder: GroupFiles, model: StoreModel, cacheBytes: number) {
    this.#world = world
    this.#folder = folder
    this.#model = model
    this.cacheBytes = cacheBytes
    folder.onClose(() => this.#close())
  }

  /** False once the engine has turned out not to be installed. */
  get hasEngine(): boolean {
    return this.#hasEngine
  }

  get isOnDisk(): boolean {
    return this.#files !== undefined
  }

  /** The last {@link load} has moved the keys to disk, or back into memory. */
  get hasMoved(): boolean {
    return this.#hasMoved
  }

  /** Whether the newest snapshot file may be a checkpoint, which is of no use to another member. */
  get hasCheckpoint(): boolean {
    return this.isOnDisk || this.#retired.length > 0
  }

  get isSnapshotDue(): boolean {
    if (this.#isFlushing) return false
    return this.#needsSnapshot || this.#changedBytes > cacheShares.flush * this.cacheBytes
  }

  /** Changes come faster than they are flushed. */
  get isBehind(): boolean {
    const { changedFirst, changedLast } = cacheShares
    return (
      (this.#isSaving || this.#isFlushing) &&
      this.#changedBytes > (changedFirst + this.#progress * (changedLast - changedFirst)) * this.cacheBytes
    )
  }

  /** Gives the model the state in the newest snapshot file. It keeps its own until then. */
  load(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    return this.#steps.run(async () => {
      const {
        content,
        files,
        unflushed,
        isImported = false,
        isLeaving = false,
      } = await loadState(chunks, {
        world: this.#world,
        cacheBytes: this.cacheBytes,
        createFiles: () => this.#create(),
        openFiles: (number) => this.#open(number, false),
        isWanted: () => !this.#isClosed,
      })
      this.#model.adopt(content)
      this.#retire()
      this.#files = files
      if (isLeaving) this.#retire()
      this.#hasMoved = isImported || isLeaving
      this.#needsSnapshot = this.#hasMoved
      this.#sealed = unflushed
      if (this.#events !== undefined) this.saved()
    })
  }

  start(events: DiskStateEvents): void {
    this.#events = events
    this.#goOn([])
  }

  /** To be called after changes. */
  look(): void {
    if (!this.#mayCreate || this.isOnDisk || this.#model.versionBytes <= this.cacheBytes) return
    this.#mayCreate = false
    this.#steps
      .run(async () => {
        if (this.isOnDisk || this.#isClosed) return
        this.#files = await this.#create()
        this.#needsSnapshot ||= this.isOnDisk
      })
      .catch((cause: unknown) =>
        this.#world.logger.log('warn', 'the keys of a store stay in memory for now', {
          reason: errorText(cause),
        }),
      )
  }

  /** The content of the next snapshot file, frozen. Call {@link saved} if it becomes durable. One at a time. */
  snapshot(): Iterable<Uint8Array> | AsyncIterable<Uint8Array> {
    const model = this.#model
    this.#needsSnapshot = false
    if (
      this.isOnDisk &&
      model.versionBytes < Math.min(cacheShares.small * this.cacheBytes, copiedAtOnceBytesMax)
    ) {
      model.versions = runToEnd(copyToMemory(model.versions))
      this.#retire()
    }
    const files = this.#files
    if (files === undefined) return model.snapshot()
    const layered = layOver(model, files)
    if (this.#sealed !== undefined) layered.unseal(this.#sealed)
    const sealed = layered.seal()
    this.#sealed = sealed
    const [state, summary] = [model.freeze(), model.summary()]
    const chunks = (): Iterable<Uint8Array> =>
      writeCheckpoint(
        { number: files.number, flushes: files.flushes + 1 },
        sealed.layer.changes,
        state,
        summary,
      )
    return this.#saving(this.#flushed, chunks, sealed.layer.changes.bytes + model.stats.historyBytes)
  }

  /** The newest snapshot file is that of the last {@link snapshot} or {@link load}. */
  saved(): void {
    if (!this.#isClosed) this.#goOn(this.#retired.splice(0))
  }

  /** Flushes what the newest snapshot file holds, and removes the engines that it does not name. */
  #goOn(unnamed: readonly KeyFiles[]): void {
    this.#mayCreate = this.#hasEngine
    if (this.#files !== undefined && this.#sealed !== undefined) this.#flush(this.#files, this.#sealed)
    this.#sealed = undefined
    this.#steps
      .run(async () => {
        for (const files of unnamed) await files.close()
        if (!this.#isClosed) await this.#removeUnused()
      })
      .catch((cause: unknown) => this.#fail(cause))
  }

  get #changedBytes(): number {
    const { versions } = this.#model
    return versions instanceof LayeredVersions ? versions.changes.bytes : 0
  }

  async *#saving(
    flushed: Promise<boolean>,
    chunks: () => Iterable<Uint8Array>,
    aboutBytes: number,
  ): AsyncIterable<Uint8Array> {
    if (!(await flushed)) throw refusal('unavailable', 'the keys on disk were replaced, or cannot be written')
    let bytes = 0
    this.#isSaving = true
    try {
      for (const chunk of chunks()) {
        bytes += chunk.byteLength
        this.#advance(savingShare * Math.min(1, bytes / aboutBytes))
        yield chunk
      }
    } finally {
      this.#isSaving = false
      this.#advance(savingShare)
    }
  }

  #advance(progress: number): void {
    this.#progress = progress
    if (!this.isBehind) this.#events?.caughtUp()
  }

  #flush(files: KeyFiles, sealed: SealedLayer): void {
    this.#isFlushing = true
    this.#progress = savingShare
    const ended = (isFlushed: boolean): boolean => {
      if (this.#files === files) this.#isFlushing = false
      this.#events?.caughtUp()
      return isFlushed
    }
    this.#flushed = files
      .flush(sealed, (share) => this.#advance(savingShare + share * (1 - savingShare)))
      .then(
        () => ended(true),
        (cause: unknown) => {
          if (!files.isClosed) this.#fail(cause)
          return ended(false)
        },
      )
  }

  #retire(): void {
    if (this.#files !== undefined) this.#retired.push(this.#files)
    this.#files = undefined
    this.#sealed = undefined
    this.#flushed = Promise.resolve(true)
    this.#isFlushing = false
  }

  async #create(): Promise<KeyFiles | undefined> {
    if (!this.#hasEngine) return undefined
    try {
      return await this.#open(await this.#removeUnused(), true)
    } catch (error) {
      if (!isAlthingError(error, 'missing-guarantee')) throw error
      this.#hasEngine = false
      this.#world.logger.log('warn', 'a large store stays in memory', { reason: error.message })
      return undefined
    }
  }

  #open(number: number, isNew: boolean): Promise<KeyFiles> {
    const { disk, directory } = this.#folder
    const { cacheBytes } = this
    const converting = (keys: number): void => {
      this.#world.onProgress?.()
      this.#world.logger.log('info', 'converting the keys on disk to a new format', { keys })
    }
    return KeyFiles.open(
      { disk, directory, number, cacheBytes, converting, damaged: (error) => this.#fail(error) },
      isNew,
    )
  }

  #removeUnused(): Promise<number> {
    const kept = [this.#files ?? [], this.#retired].flat().map(({ number }) => number)
    return removeEngines(this.#folder.disk, this.#folder.directory, kept)
  }

  #fail(cause: unknown): void {
    this.#events?.failed(isAlthingError(cause, 'corrupt') ? cause : this.#folder.latch.fail(cause))
  }

  async #close(): Promise<void> {
    this.#isClosed = true
    await this.#steps.idle
    for (const files of [this.#files ?? [], this.#retired].flat()) await files.close()
  }
}
