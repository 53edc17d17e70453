import { endingWith } from '../../../../core/base/ending-with.ts'
import { decorated } from '../../../../core/base/decorated.ts'
import { detached } from '../../../../core/base/async-context.ts'
import { writtenAt } from '../../../../core/block/key-operations.ts'
import { SharedReads } from '../../../../core/block/shared-reads.ts'
import { formatLevelIn, formatLevelKey } from '../../../../core/contracts/format-level.ts'
import { type Compare, limitsOf, type Store } from '../../../../core/contracts/store.ts'
import type { Timer, World } from '../../../../core/contracts/world.ts'
import { KeyRunStore } from '../keys/key-run-store.ts'
import type { KeyedJobs } from '../../storage/keyed-jobs.ts'
import { takeOut } from '../keys/take-out.ts'
import { type LevelParts, type RunTables, runFormatOf, type TableJobs } from '../../storage/run-tables.ts'

/** Thrown by a write to the keys that finds the level raised. The write has changed nothing. */
export class LevelRaised extends Error {}

const isFirstLevel = writtenAt(formatLevelKey, 0)
const pollMs = 2_000
const moveAttempts = 3

/** Tracks the store's format level, and has a run store for each: keys at level 1, and tables once it is raised. */
export class RunLevel {
  /** The store of the keys. Each of its writes requires level 1, and otherwise throws {@link LevelRaised}. */
  readonly keys: KeyRunStore
  /** Set once the level is known to be raised. */
  tables: RunTables | undefined
  /** True while some runs may still be in the keys. */
  hasKeys = true
  readonly #parts: LevelParts
  readonly #store: Store
  readonly #world: World
  readonly #jobs: TableJobs
  readonly #reads: SharedReads
  readonly #waiting = new Set<() => void>()
  #timer: Timer | undefined
  #isClosed = false

  constructor(parts: LevelParts, jobs: KeyedJobs & TableJobs) {
    const { store, world } = parts
    // Makes a write conditional on level 1. If a user's conditions leave no room, the run's own key guards it (`move`).
    const withLevelGuard = (compare: readonly Compare[]): readonly Compare[] =>
      compare.length + 2 > limitsOf(store.capabilities).txnOperationsMax
        ? compare
        : [...compare, isFirstLevel]
    this.#parts = parts
    this.#store = store
    this.#world = world
    this.#jobs = jobs
    this.#reads = new SharedReads(store, world)
    const txn: Store['txn'] = async (request, options) => {
      const { compare = [], then = [] } = request
      if (compare.length === 0 && then.every(({ op }) => op === 'range'))
        return await store.txn(request, options)
      if (this.tables !== undefined) throw new LevelRaised()
      // A refusal runs the `else` branch. Only a sweep writes there, and it deletes only what has expired.
      const reply = await store.txn({ ...request, compare: withLevelGuard(compare) }, options)
      return reply.succeeded ? reply : await this.#throwIfRaised(reply)
    }
    const write: KeyedJobs['write'] = async ({ compare, then }, ...rest) =>
      (await jobs.write({ compare: withLevelGuard(compare), then }, ...rest)) ||
      (await this.#throwIfRaised(false))
    this.keys = new KeyRunStore(
      { store: decorated(store, { txn }), world },
      decorated<KeyedJobs>(jobs, { write }),
    )
  }

  /** Reads the level now. Resolves with the tables if it is raised. */
  async refresh(): Promise<RunTables | undefined> {
    if (!this.hasKeys) return this.tables
    const { level, isMoving } = formatLevelIn((await this.#reads.read([formatLevelKey]))[0])
    if (level === 1) return this.tables
    const format = await runFormatOf(this.#store)
    if (this.tables === undefined) {
      this.tables = format?.open(this.#parts, this.#jobs)
      if (this.#isClosed) void this.tables?.close()
    }
    if (isMoving !== true) this.hasKeys = false
    for (const raised of this.#waiting) if (this.#waiting.delete(raised)) raised()
    return this.tables
  }

  /**
   * Moves the run to the tables if the keys have it. It retries, since a repair or commit may change the key meanwhile.
   */
  async move(path: string): Promise<void> {
    for (let left = moveAttempts; left > 0 && this.hasKeys; left--) {
      const moved = await takeOut(this.#store, this.keys, path)
      if (moved === undefined || (await this.tables?.import(moved)) !== false) return
    }
  }

  /** Calls `raised` once the level is raised, which a watch of a run's keys would not show. The result cancels that. */
  onRaised(raised: () => void): () => void {
    this.#waiting.add(raised)
    this.#poll()
    return () => void this.#waiting.delete(raised)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#timer?.cancel()
    await this.tables?.close()
  }

  #poll(): void {
    if (this.#waiting.size === 0 || this.#isClosed) return
    const poll = async (): Promise<void> => {
      // The watches report an outage.
      if (this.#waiting.size > 0) await this.refresh().catch(() => {})
      this.#timer = undefined
      this.#poll()
    }
    this.#timer ??= detached(() => this.#world.timers.after(pollMs, () => void poll()))
  }

  async #throwIfRaised<T>(refused: T): Promise<T> {
    if ((await this.refresh()) !== undefined) throw new LevelRaised()
    return refused
  }
}

/** For a caller that only searches or moves runs, and so adds no job. */
export async function withRunLevel<T>(parts: LevelParts, use: (level: RunLevel) => Promise<T>): Promise<T> {
  const level = new RunLevel(parts, {} as KeyedJobs & TableJobs)
  return await endingWith(use(level), () => level.close())
}
