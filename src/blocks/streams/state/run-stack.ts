// The state of one instance of a stream job, as a log-structured merge tree (O'Neil and others, 1996): a stack of
// immutable sorted runs, newest first. A run that a checkpoint names is kept until a later checkpoint drops it.
import type { Operation } from '../../../core/contracts/store.ts'
import { Run, type Wanted } from './run.ts'
import type { BlockReader, RunInfo } from './run-format.ts'
import { scanRuns } from './run-scan.ts'
import { RunWriter } from './run-writer.ts'
import type { StateStorage } from './state-storage.ts'

/** Says which entries a merge may drop. */
export interface Expiry {
  /** Timed keys below this one may be dropped. */
  readonly frontier: string
  /** Entries that expire by this time may be dropped. */
  readonly passedMs: number
}

/** The state's part in a checkpoint. */
export interface CheckpointRuns {
  readonly runs: RunInfo[]
  /** To be committed together with the checkpoint. */
  readonly operations: readonly Operation[]
  committed(): Promise<void>
}

const minMerged = 4
/** With more runs than this, the instance waits for its merges. */
const maxRuns = 32

export class RunStack {
  readonly #storage: StateStorage
  /** The owner's fencing token. The names of its runs begin with it. */
  readonly #token: number
  readonly #runs: Run[]
  readonly #merging = new Map<readonly Run[], Promise<void>>()
  /** Runs that are no longer needed, and can be removed after the next checkpoint. */
  #obsolete: Run[] = []
  #written = 0
  #failure: { readonly error: unknown } | undefined
  #isClosed = false

  /** Opens the runs that a checkpoint names. Pass the token 0 if you only read. */
  static async open(storage: StateStorage, infos: readonly RunInfo[], token: number): Promise<RunStack> {
    return new RunStack(storage, await Promise.all(infos.map((info) => Run.open(storage, info))), token)
  }

  private constructor(storage: StateStorage, runs: Run[], token: number) {
    this.#storage = storage
    this.#runs = runs
    this.#token = token
  }

  get all(): readonly Run[] {
    return [...this.#runs]
  }

  /** Removes the runs that earlier owners never committed, or failed to remove. */
  async sweep(): Promise<void> {
    const needed = new Set(this.#runs.map(({ info }) => info.name))
    for (const name of await this.#storage.list())
      if (!needed.has(name) && Number.parseInt(name, 10) < this.#token) await this.#storage.remove(name)
  }

  /** Calls `found` with the newest entry of each key that has one. */
  async find<Item extends Wanted>(
    wanted: readonly Item[],
    found: (item: Item, entry: BlockReader) => void,
  ): Promise<void> {
    let left = wanted
    for (const run of this.all) if (left.length > 0) left = await run.find(left, found)
  }

  writer(maxEntries: number): RunWriter {
    return new RunWriter(this.#storage, `${this.#token}-${++this.#written}`, maxEntries)
  }

  add(run: Run | undefined): void {
    if (run !== undefined) this.#runs.unshift(run)
  }

  /** Lists the runs for a checkpoint. With `isAtomic`, that can carry `operations`. Rejects if a merge has failed. */
  async forCheckpoint({ frontier }: Expiry, isAtomic = false): Promise<CheckpointRuns> {
    while (this.#runs.length > maxRuns && this.#merging.size > 0) await Promise.race(this.#merging.values())
    if (this.#failure !== undefined) throw this.#failure.error
    const beingMerged = new Set([...this.#merging.keys()].flat())
    for (const run of this.all)
      if (run.lastKey < frontier && !beingMerged.has(run)) this.#replace([run], undefined)
    const obsolete = this.#obsolete.map(({ info }) => info.name)
    this.#obsolete = []
    const { operations = [], left = obsolete } =
      (isAtomic ? this.#storage.joinCheckpoint?.(obsolete) : undefined) ?? {}
    const committed = async (): Promise<void> => {
      await Promise.all(left.map((name) => this.#storage.remove(name)))
    }
    return { runs: this.#runs.map(({ info }) => info), operations, committed }
  }

  /** Starts to merge the newest runs, up to one that is over 1.25 times their size. Calls `done` however that ends. */
  mergeWhenDue(expiry: Expiry, done: () => void): void {
    const beingMerged = new Set([...this.#merging.keys()].flat())
    const chosen: Run[] = []
    let bytes = 0
    for (const run of this.#runs) {
      const isTooLarge = chosen.length > 0 && run.info.bytes > 1.25 * bytes && this.#runs.length < maxRuns
      if (beingMerged.has(run) || isTooLarge) break
      chosen.push(run)
      bytes += run.info.bytes
    }
    if (chosen.length < minMerged || this.#isClosed) return
    const merging = this.#merge(chosen, expiry)
      .catch((error: unknown) => void (this.#failure ??= { error }))
      .finally(() => {
        this.#merging.delete(chosen)
        done()
      })
    this.#merging.set(chosen, merging)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all(this.#merging.values())
    await this.#storage.close()
  }

  async #merge(runs: readonly Run[], { frontier, passedMs }: Expiry): Promise<void> {
    // Unless the oldest run is merged too, a deleted or expired entry must stay to hide the older ones.
    const isBottom = runs.at(-1) === this.#runs.at(-1)
    const writer = this.writer(runs.reduce((sum, { info }) => sum + info.entries, 0))
    await scanRuns(runs, frontier, (entry) => {
      if (!isBottom || !(entry.isDeleted || isExpired(entry.expiresMs, passedMs))) writer.copy(entry)
      return !this.#isClosed && (!writer.isFull || writer.write().then(() => true))
    })
    if (!this.#isClosed) this.#replace(runs, await writer.finish())
  }

  #replace(runs: readonly Run[], merged: Run | undefined): void {
    const at = this.#runs.indexOf(runs[0] as Run)
    this.#runs.splice(at, runs.length, ...(merged === undefined ? [] : [merged]))
    this.#obsolete.push(...runs)
  }
}

export function isExpired(expiresMs: number, timeMs: number): boolean {
  return expiresMs !== 0 && expiresMs <= timeMs
}

/** Copies a run entry by entry, since storage in the store needs it in pieces. */
export async function copyRun(
  from: StateStorage,
  info: RunInfo,
  to: StateStorage,
  name: string,
): Promise<RunInfo> {
  const writer = new RunWriter(to, name, info.entries)
  await scanRuns([await Run.open(from, info)], '', (entry) => {
    writer.copy(entry)
    return !writer.isFull || writer.write().then(() => true)
  })
  return ((await writer.finish()) as Run).info
}
