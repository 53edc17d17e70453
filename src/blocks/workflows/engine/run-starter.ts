// Stores new runs. One that this process can work on is kept as a fresh run, so that its first task needs no read. Some
// stores also let that task run here without a job (`ownTasks`), or answer `undefined` to decline.
import type { Fence } from '../../../core/contracts/store.ts'
import { joined } from '../commits/ending.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { newTurn, startOf } from '../commits/run-start.ts'
import { type RunRecord, updated } from '../model/run-record.ts'
import { isLarge } from '../model/values.ts'
import type { RunCommit } from '../storage/run-store.ts'
import type { KeyWrites } from '../storage/store-changes.ts'
import type { WorkflowDefinition } from './definition.ts'
import type { FreshRuns } from './fresh-runs.ts'

export interface NewRun {
  readonly path: string
  readonly record: RunRecord
  readonly userWrites?: KeyWrites | undefined
  readonly fence?: Fence | undefined
  readonly expect?: RunCommit['expect']
}

/** A run that begins at once does not queue for its key's turn. */
const unqueued = (run: NewRun): NewRun => ({
  ...run,
  record: updated(run.record, { dispatch: { job: undefined } }),
})

export class RunStarter {
  readonly #parts: RunParts
  readonly #fresh: FreshRuns
  /** The starts in flight under `perKey` limits, by queue and key. Only the first may take its turn at once. */
  readonly #startsByKey = new Map<string, { count: number; readonly first: Promise<boolean> }>()

  constructor(parts: RunParts, fresh: FreshRuns) {
    this.#parts = parts
    this.#fresh = fresh
  }

  /** Resolves with false if the run's id is taken, or a condition of its `userWrites` fails. */
  async start(
    run: NewRun,
    definition: WorkflowDefinition | undefined,
    isBusy: () => boolean,
  ): Promise<boolean> {
    const { dispatch, timing, input } = run.record
    if (definition === undefined) return await this.#store(run)
    const { ownTasks } = this.#parts
    const mayBeFresh = timing.dueMs === undefined && !this.#fresh.get(run.path)
    // The keys store a large input in parts, which a task must read.
    const isSmall = !isLarge(input.text)
    if (dispatch.turn !== undefined && definition.options.perKey)
      return await (ownTasks ? this.#startInOrder(run, mayBeFresh && isSmall && !isBusy()) : this.#store(run))
    if (!mayBeFresh) return await this.#store(run)
    // A key counts for nothing without `perKey`, unless the run has to wait for a worker.
    const own = dispatch.turn === undefined ? run : unqueued(run)
    if (isSmall && (own === run || (ownTasks === undefined && !isBusy()))) return await this.#storeFresh(own)
    const commit = this.#commitOf(own)
    const starting = ownTasks?.start(commit)
    return (starting && (await this.#fresh.add(own, commit, starting))) ?? (await this.#store(run))
  }

  /** Keeps the order of a key's starts, although the first one asks for its turn before it is stored. */
  async #startInOrder(run: NewRun, mayTakeTurn: boolean): Promise<boolean> {
    const { queue, turn } = run.record.dispatch
    const name = `${queue}\n${turn?.key}`
    const earlier = this.#startsByKey.get(name)
    const starts = earlier ?? { count: 0, first: mayTakeTurn ? this.#startWithTurn(run) : this.#store(run) }
    this.#startsByKey.set(name, starts)
    starts.count += 1
    try {
      if (earlier === undefined) return await starts.first
      await earlier.first.catch(() => {})
      return await this.#store(run)
    } finally {
      if (--starts.count === 0) this.#startsByKey.delete(name)
    }
  }

  async #startWithTurn(run: NewRun): Promise<boolean> {
    const { jobs, world } = this.#parts
    const { path, record } = run
    const turn = await jobs.takeTurnNow?.(path, record.dispatch)
    let ended: Promise<RunRecord | undefined> | undefined
    try {
      if (turn !== undefined && !this.#fresh.get(path)) {
        const storing = this.#storeFresh({ ...unqueued(run), fence: turn.fence })
        ended = this.#fresh.get(path)?.end.promise
        if (await storing) return true
      }
    } finally {
      turn?.holdUntil(ended)
    }
    // The job of the first turn may have found no run.
    const dispatch = newTurn(world, record.dispatch.turn?.key)
    return await this.#store({ ...run, record: updated(record, { dispatch }) })
  }

  #storeFresh(run: NewRun): Promise<boolean> {
    const { runs, ownTasks } = this.#parts
    const commit = this.#commitOf(run)
    const isStored = ownTasks?.start(commit)?.then((isNew) => isNew ?? runs.commit(commit))
    return this.#fresh.add(run, commit, isStored ?? runs.commit(commit))
  }

  #store(run: NewRun): Promise<boolean> {
    return this.#parts.runs.commit(this.#commitOf(run))
  }

  #commitOf({ path, record, userWrites, fence, expect }: NewRun) {
    const start = { ...startOf(this.#parts, path, record), userWrites, fence }
    return expect ? joined(start, { expect }) : start
  }
}
