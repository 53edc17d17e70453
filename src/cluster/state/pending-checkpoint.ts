import { refusal } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import type { History } from '../../core/model/history.ts'
import type { KeySums } from '../../core/model/key-sums.ts'
import type { Changes } from '../../core/model/layered-versions.ts'
import type { LeasedKeys } from '../../core/model/leased-keys.ts'
import { plainBytes } from '../../core/model/store-size.ts'
import type { GroupFiles } from '../storage/group-files.ts'
import { writeCheckpoint } from './checkpoint.ts'
import type { KeyFiles } from './key-files.ts'
import type { StateForm } from './state-form.ts'

/** An empty chunk, which lets the file's writer abort during long work. */
const emptyChunk = new Uint8Array(0)

/**
 * Writes a frozen state as a checkpoint: the snapshot file of a store on disk, with only its recent changes. Before
 * that, it moves old history to pages on disk, and reads the keys of large deletes to correct the size and hash.
 */
export class PendingCheckpoint {
  readonly neededPageId: number
  readonly #files: KeyFiles
  readonly #changes: Changes
  readonly #sums: KeySums
  readonly #leased: LeasedKeys
  readonly #stateWithoutKeys: Iterable<Uint8Array>
  /** The store's history, a frozen clone of it, and the revision up to which it moves to disk (0 for none). */
  readonly #history: { readonly live: History; readonly frozen: History; readonly due: number } | undefined
  readonly #estimatedBytes: number
  #doneBytes = 0

  constructor(form: StateForm, files: KeyFiles, changes: Changes) {
    const live = form.history?.()
    this.#files = files
    this.#changes = changes
    this.#sums = form.keys().sums.clone()
    this.#leased = form.keys().leased.clone()
    this.#history = live && { live, frozen: live.clone(), due: files.history.dueRevision(live) }
    this.#stateWithoutKeys = form.rest(this.#history?.due || live?.movedRevision)
    this.#estimatedBytes = 1 + changes.bytes + (live?.recordBytes ?? 0)
    this.neededPageId = live?.stored.pages[0]?.id ?? files.history.ids.nextId
  }

  /** The checkpoint's progress, from 0 to 1. */
  get progress(): number {
    return Math.min(1, this.#doneBytes / this.#estimatedBytes)
  }

  /** Rejects with `no-space` if a large delete's history would not fit, so that freeing space never fills a disk. */
  async checkRoom({ disk, directory }: GroupFiles): Promise<void> {
    let bytes = 0
    for (const { removals = [] } of this.#history?.frozen.records() ?? [])
      for (const removal of removals) bytes += 2 * plainBytes(removal.size, removal.bytes)
    if (bytes > 0 && ((await disk.freeBytes(directory)) ?? bytes) < bytes)
      throw refusal(
        'no-space',
        `the history of a large delete needs ${bytes} bytes of disk space for the old values: make room, or compact the store`,
      )
  }

  /** Yields the checkpoint's content. Call it once the previous flush has ended. */
  async *chunks({ timers }: World): AsyncGenerator<Uint8Array> {
    const files = this.#files
    const { live, frozen, due = 0 } = this.#history ?? {}
    if (frozen !== undefined && due > 0) {
      for await (const bytes of files.history.move(frozen, due)) {
        this.#doneBytes += bytes
        yield emptyChunk
      }
      live?.moved(due, frozen.stored)
    }
    for (const _ of this.#sums.settle()) {
      await new Promise<void>((resolve) => timers.immediate(resolve))
      yield emptyChunk
    }
    const header = { number: files.number, flushes: files.flushes + 1, sums: this.#sums }
    const { ids } = files.history
    const hasPages = frozen !== undefined && ids.nextId > 0
    const listed = hasPages
      ? { ...ids, compactRevision: frozen.compactRevision, pages: frozen.stored.pages }
      : undefined
    for (const chunk of writeCheckpoint(
      header,
      this.#changes,
      this.#leased,
      listed,
      this.#stateWithoutKeys,
    )) {
      this.#doneBytes += chunk.byteLength
      yield chunk
    }
  }
}
