import type { ByteString } from '../../core/base/bytes.ts'
import { errorText } from '../../core/base/error-text.ts'
import { InOrder } from '../../core/base/in-order.ts'
import { runToEnd } from '../../core/base/run-to-end.ts'
import type { ValuesAre } from '../../core/contracts/binary.ts'
import { isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import { LayeredVersions, type SealedLayer } from '../../core/model/layered-versions.ts'
import { mayHaveLiars } from '../../protocols/consensus.ts'
import type { GroupModel } from '../replication/group-model.ts'
import { runInSlices } from '../replication/in-slices.ts'
import type { CopyStart } from '../replication/replicated-group.ts'
import type { GroupFiles } from '../storage/group-files.ts'
import { closedError } from '../wal/failure-latch.ts'
import { cacheBytesDefault, cacheShares, checkCacheBytes } from './cache-shares.ts'
import { removeEngines } from './engine-folders.ts'
import { FlushPace } from './flush-pace.ts'
import { KeyFiles } from './key-files.ts'
import { copyToMemory, layOver } from './key-spill.ts'
import { loadState } from './load-state.ts'
import { PendingCheckpoint } from './pending-checkpoint.ts'
import type { StateForm } from './state-form.ts'

export interface DiskStateEvents {
  /** Called if the keys on disk cannot be read or written. The replica must stop. */
  failed(cause: unknown): void
  /** Called when the checkpoint or flush has progressed, and writers need not wait for it. */
  caughtUp(): void
  /** Called when the store has become so small that a snapshot would free its files. */
  emptied(): void
}

/** The share of `#progress` that the checkpoint accounts for. The flush is the rest. */
const checkpointShare = 1 / 3
/** The most to copy back into memory in one go, which takes about a tenth of a second. */
const maxCopiedAtOnceBytes = 6 * 1024 * 1024
const maxLargeDeleteBytes = 1024 * 1024

/**
 * Keeps the keys of a store or a shard on disk, in storage engines, while they or their history outgrow its cache.
 *
 *     apply -> recent changes -> checkpoint (the snapshot file, with these changes) -> flush -> engines
 *
 * The engines get only changes that a durable checkpoint holds, and the next checkpoint waits for that flush. So
 * after a crash, the newest snapshot file and the engines give exactly the state at that file's index. A small store
 * has no engines, and writes whole snapshots.
 */
export class DiskState {
  readonly cacheBytes: number
  readonly #world: World
  readonly #folder: GroupFiles
  readonly #model: StateForm
  /** Serializes all work that opens, closes or removes engines. */
  readonly #steps = new InOrder()
  readonly #pace: FlushPace
  #events: DiskStateEvents | undefined
  #files: KeyFiles | undefined
  /** Files that the model no longer reads, but that the newest snapshot file may still refer to. */
  #retired: KeyFiles[] = []
  /** The changes that were frozen for a checkpoint, and whose flush has not begun yet. */
  #sealed: SealedLayer | undefined
  /** Resolves with whether the last flush succeeded. It never rejects. */
  #flushed = Promise.resolve(true)
  #isFlushing = false
  #isWritingCheckpoint = false
  #isSettling = false
  /** The ID of the first history page that the last checkpoint lists. */
  #neededPageId = 0
  /** The progress of the current checkpoint and its flush, from 0 to 1. */
  #progress = 0
  /** The size of the history in memory when the current phase (checkpoint or flush) began. */
  #historyAtPhaseStart = 0
  #needsSnapshot = false
  #hasMoved = false
  /** False from an attempt to move to disk until the next snapshot, so that a failing one is not repeated at once. */
  #mayMoveToDisk = true
  #hasEngine = true
  #isClosed = false

  /** Returns `undefined` if the keys must stay in memory, as under PBFT, whose snapshots must be identical. */
  static of(
    world: World,
    { files, protocol }: CopyStart,
    form: StateForm,
    cacheBytes?: number,
  ): DiskState | undefined {
    const bytes = checkCacheBytes(cacheBytes ?? cacheBytesDefault)
    if (files?.disk.openEngine === undefined || mayHaveLiars(protocol)) return undefined
    return world.isSimulated === true && cacheBytes === undefined
      ? undefined
      : new DiskState(world, files, form, bytes)
  }

  private constructor(world: World, folder: GroupFiles, form: StateForm, cacheBytes: number) {
    this.#world = world
    this.#folder = folder
    this.#model = form
    this.#pace = new FlushPace(world)
    form.keys().largeDeleteBytes = Math.min(maxLargeDeleteBytes, cacheBytes / 8)
    this.cacheBytes = cacheBytes
    folder.onClose(() => this.#close())
  }

  /** False once the storage engine has turned out not to be installed. */
  get hasEngine(): boolean {
    return this.#hasEngine
  }

  get isOnDisk(): boolean {
    return this.#files !== undefined
  }

  /** Whether recent reads have waited for the disk. */
  get isSlow(): boolean {
    return this.#files?.isSlow === true
  }

  /** Whether the last {@link load} moved the keys to disk, or back into memory. */
  get hasMoved(): boolean {
    return this.#hasMoved
  }

  /** The methods of the group's model that concern snapshots. */
  get snapshots(): Omit<GroupModel, 'apply' | 'restore'> {
    return {
      snapshot: () => this.snapshot(),
      snapshotSaved: () => this.saved(),
      isSnapshotDue: () => this.isSnapshotDue,
      // The newest snapshot file may be a checkpoint, which is useless to another member.
      wholeState: () => (this.isOnDisk || this.#retired.length > 0 ? this.#model.snapshot() : undefined),
      load: (chunks) => this.load(chunks),
    }
  }

  get isSnapshotDue(): boolean {
    if (this.#isFlushing) return false
    if (this.isOnDisk && this.#historyBytes > this.cacheBytes) return true
    return (
      this.#needsSnapshot || this.#mayLeaveDisk || this.#changedBytes > cacheShares.flush * this.cacheBytes
    )
  }

  /** Whether writers must wait for the disk. They may run ahead by a share of the cache that grows with `#progress`. */
  get isBehind(): boolean {
    const { changedFirst, changedLast } = cacheShares
    if (!this.#isWritingCheckpoint && !this.#isFlushing) return false
    const share = changedFirst + this.#progress * (changedLast - changedFirst)
    if (this.#changedBytes > share * this.cacheBytes) return true
    // Keys that are rewritten, or soon deleted, leave few changes but a large history.
    const phaseProgress = this.#isWritingCheckpoint ? this.#progress / checkpointShare : this.#progress
    const growth = changedFirst + phaseProgress * cacheShares.historyGrowth
    return (
      this.#throttlingHistoryBytes >
      Math.max(this.#historyAtPhaseStart, this.cacheBytes) + growth * this.cacheBytes
    )
  }

  /** Loads a snapshot file into the model, which keeps its old state until the load is complete. */
  load(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    return this.#steps.run(async () => {
      const loaded = await loadState(chunks, {
        world: this.#world,
        cacheBytes: this.cacheBytes,
        reader: this.#model.reader(),
        createFiles: () => this.#createFiles(),
        openFiles: (number) => this.#openFiles(number, false),
        isWanted: () => !this.#isClosed,
      })
      const { adopt, files, unflushed, isImported = false, isLeaving = false } = loaded
      adopt()
      this.#retireFiles()
      this.#files = files
      if (isLeaving) this.#retireFiles()
      this.#hasMoved = isImported || isLeaving
      this.#needsSnapshot = this.#hasMoved
      this.#sealed = unflushed
      if (this.#events !== undefined) this.saved()
    })
  }

  start(events: DiskStateEvents): void {
    this.#events = events
    this.#afterSnapshotSaved([])
  }

  /** Loads keys from disk ahead of their use. See `FixedVersions.prefetch`. */
  prefetch(keys: readonly ByteString[], values?: ValuesAre): Promise<void> | undefined {
    return this.#model.keys().versions.prefetch?.(keys, values)
  }

  /** Call it after changes. It moves a store that has outgrown its cache to disk, and accounts for large deletes. */
  check(): void {
    if (this.isOnDisk) return this.#settleLargeDeletes()
    const fits =
      this.#model.keys().versionBytes <= this.cacheBytes &&
      this.#historyBytes <= cacheShares.historyInMemory * this.cacheBytes
    if (!this.#mayMoveToDisk || fits) return
    this.#mayMoveToDisk = false
    this.#steps
      .run(async () => {
        if (this.isOnDisk || this.#isClosed) return
        this.#files = await this.#createFiles()
        this.#needsSnapshot ||= this.isOnDisk
        if (this.isOnDisk)
          this.#world.logger.log(
            'info',
            'a store has outgrown its cache in memory, and moves its keys to disk; no action is needed',
            { cacheBytes: this.cacheBytes },
          )
      })
      .catch((cause: unknown) =>
        this.#world.logger.log(
          'warn',
          'could not move the keys of a store to disk; they stay in memory for now',
          { reason: errorText(cause) },
        ),
      )
  }

  /** Freezes the content of the next snapshot file. Call {@link saved} once it is durable. Allows one at a time. */
  snapshot(): Iterable<Uint8Array> | AsyncIterable<Uint8Array> {
    const keys = this.#model.keys()
    this.#needsSnapshot = false
    if (this.#mayLeaveDisk) {
      keys.versions = runToEnd(copyToMemory(keys.versions))
      this.#retireFiles()
    }
    const files = this.#files
    if (files === undefined) return this.#model.snapshot()
    const layered = layOver(keys, files)
    if (this.#sealed !== undefined) layered.unseal(this.#sealed)
    this.#sealed = layered.seal()
    const checkpoint = new PendingCheckpoint(this.#model, files, this.#sealed.layer.changes)
    this.#neededPageId = checkpoint.neededPageId
    return this.#writeCheckpoint(this.#flushed, checkpoint)
  }

  /** Called when the file of the last {@link snapshot} or {@link load} has become the newest durable one. */
  saved(): void {
    if (!this.#isClosed) this.#afterSnapshotSaved(this.#retired.splice(0))
  }

  /** Flushes the changes in the newest snapshot file, and removes the engines that it does not refer to. */
  #afterSnapshotSaved(unreferenced: readonly KeyFiles[]): void {
    this.#mayMoveToDisk = this.#hasEngine
    if (this.#files !== undefined && this.#sealed !== undefined) this.#flush(this.#files, this.#sealed)
    this.#sealed = undefined
    this.#files?.history
      .sweep(this.#neededPageId)
      .catch((cause: unknown) => this.#failUnlessFilesClosed(cause))
    this.#steps
      .run(async () => {
        for (const files of unreferenced) await files.close()
        if (!this.#isClosed) await this.#removeUnused()
      })
      .catch((cause: unknown) => this.#fail(cause))
  }

  /** A large delete does not read its keys. This reads them in the background, to correct the store's size and hash. */
  #settleLargeDeletes(): void {
    const { sums } = this.#model.keys()
    if (this.#isSettling || this.#isWritingCheckpoint || sums.isSettled) return
    this.#isSettling = true
    const isWanted = (): boolean =>
      !this.#isClosed && !this.#isWritingCheckpoint && this.#model.keys().sums === sums
    runInSlices(this.#world, sums.settle(), isWanted).then(
      () => {
        this.#isSettling = false
        if (!this.#isClosed) this.#settleLargeDeletes()
        this.#reportIfEmptied()
      },
      (cause: unknown) => this.#failUnlessFilesClosed(cause),
    )
  }

  get #mayLeaveDisk(): boolean {
    const { sums, versionBytes } = this.#model.keys()
    return (
      this.isOnDisk &&
      sums.isSettled &&
      versionBytes < Math.min(cacheShares.small * this.cacheBytes, maxCopiedAtOnceBytes) &&
      this.#historyBytes <= this.cacheBytes &&
      this.#model.history?.().needsDisk !== true
    )
  }

  /** The size of the history that is in memory. */
  get #historyBytes(): number {
    return this.#model.history?.().recordBytes ?? 0
  }

  /** Called after background work, since an emptied store must free its files even if no write follows. */
  #reportIfEmptied(): void {
    if (!this.#isClosed && !this.#isFlushing && this.#mayLeaveDisk) this.#events?.emptied()
  }

  /** The size of the history in memory without large deletes, which must not hold up writers. */
  get #throttlingHistoryBytes(): number {
    return this.#model.history?.().listedBytes ?? 0
  }

  get #changedBytes(): number {
    const { versions } = this.#model.keys()
    return versions instanceof LayeredVersions ? versions.changes.bytes : 0
  }

  async *#writeCheckpoint(
    flushed: Promise<boolean>,
    checkpoint: PendingCheckpoint,
  ): AsyncIterable<Uint8Array> {
    if (!(await flushed))
      throw refusal(
        'unavailable',
        "could not take a snapshot: the store's key files were replaced meanwhile, or cannot be written",
      )
    await checkpoint.checkRoom(this.#folder)
    this.#isWritingCheckpoint = true
    this.#historyAtPhaseStart = this.#throttlingHistoryBytes
    try {
      for await (const chunk of checkpoint.chunks(this.#world)) {
        await this.#advanceAndPause(checkpointShare * checkpoint.progress)
        yield chunk
      }
    } catch (cause) {
      this.#failUnlessFilesClosed(cause)
      throw this.#isClosed ? closedError() : cause
    } finally {
      this.#isWritingCheckpoint = false
      this.#historyAtPhaseStart = this.#throttlingHistoryBytes
      this.#settleLargeDeletes()
      this.#advance(checkpointShare)
    }
  }

  #advanceAndPause(progress: number): Promise<void> | undefined {
    this.#advance(progress)
    if (this.#throttlingHistoryBytes > this.cacheBytes) return undefined
    const { unhurriedFirst, unhurriedLast } = cacheShares
    const share = unhurriedFirst + progress * (unhurriedLast - unhurriedFirst)
    return this.#pace.rest(this.#changedBytes, share * this.cacheBytes)
  }

  #advance(progress: number): void {
    this.#progress = progress
    if (!this.isBehind) this.#events?.caughtUp()
  }

  #flush(files: KeyFiles, sealed: SealedLayer): void {
    this.#isFlushing = true
    this.#progress = checkpointShare
    const ended = (isFlushed: boolean): boolean => {
      if (this.#files === files) this.#isFlushing = false
      this.#events?.caughtUp()
      if (isFlushed) this.#reportIfEmptied()
      return isFlushed
    }
    this.#flushed = files
      .flush(sealed, (share) => this.#advanceAndPause(checkpointShare + share * (1 - checkpointShare)))
      .then(
        () => ended(true),
        (cause: unknown) => {
          if (!files.isClosed) this.#fail(cause)
          return ended(false)
        },
      )
  }

  #retireFiles(): void {
    if (this.#files !== undefined) this.#retired.push(this.#files)
    this.#files = undefined
    this.#neededPageId = 0
    this.#sealed = undefined
    this.#flushed = Promise.resolve(true)
    this.#isFlushing = false
  }

  async #createFiles(): Promise<KeyFiles | undefined> {
    if (!this.#hasEngine) return undefined
    try {
      return await this.#openFiles(await this.#removeUnused(), true)
    } catch (error) {
      if (!isAlthingError(error, 'missing-guarantee')) throw error
      this.#hasEngine = false
      this.#world.logger.log('warn', 'on-disk key storage is unavailable, so a large store stays in memory', {
        reason: error.message,
      })
      return undefined
    }
  }

  #openFiles(number: number, isNew: boolean): Promise<KeyFiles> {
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

  #failUnlessFilesClosed(cause: unknown): void {
    if (!isAlthingError(cause, 'unavailable')) this.#fail(cause)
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
