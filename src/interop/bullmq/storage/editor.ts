// Runs optimistic transactions on one queue's jobs, and retries them on conflict until they commit.
import { detached } from '../../../core/base/async-context.ts'
import { backoffMs } from '../../../core/base/backoff.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { Claim } from '../../../blocks/queues/claims/claim.ts'
import type { QueueLink } from '../../../blocks/queues/queue-link.ts'
import { Edit } from './edit.ts'
import { Entry } from './entry.ts'

/** The body of a transaction on jobs. It may be retried, so it must have no other side effects. */
export type Work<T> = (edit: Edit) => T | Promise<T>

export interface EditOptions {
  /** Names a job or key that transactions compete for. Those in one lane run in order, and share commits. */
  readonly lane?: string | undefined
  /** The id of the job being edited. Two edits of one job never share a commit. */
  readonly id?: string
  /** The worker's claim on the running job. Its cached job saves a read, and the transaction updates that copy. */
  readonly claim?: Claim | undefined
  /** Called immediately before each attempt to commit. */
  readonly beforeCommit?: (() => void) | undefined
}

interface Caller {
  readonly work: Work<unknown>
  readonly options: EditOptions
  resolve(result: unknown): void
  reject(error: unknown): void
}

const raceBackoff = { minMs: 2, maxMs: 100 }
const instantRetries = 3

export class Editor {
  readonly #link: QueueLink
  readonly #lanes = new Map<string, Caller[]>()

  constructor(link: QueueLink) {
    this.#link = link
  }

  /** Runs `work` and commits its changes, retrying after conflicts. */
  run<T>(work: Work<T>, options: EditOptions = {}): Promise<T> {
    return new Promise((resolve, reject) => {
      const caller = { work, options, resolve, reject }
      const { lane } = options
      if (lane === undefined) void this.#commitWithRetries([caller])
      else if (this.#lanes.has(lane)) this.#lanes.get(lane)?.push(caller)
      else void detached(() => this.#drainLane(lane, [caller]))
    })
  }

  /** Edits all items in one commit if the engine's limits allow, or else in several, in order. */
  async runAll<Item, T>(
    items: readonly Item[],
    work: (edit: Edit, part: readonly Item[]) => Promise<T[]>,
    options?: EditOptions,
  ): Promise<T[]> {
    try {
      if (items.length <= this.#link.jobs.atomicJobsMax)
        return await this.run((edit) => work(edit, items), options)
    } catch (error) {
      if (!isAlthingError(error, 'too-large') || items.length < 2) throw error
    }
    const half = Math.floor(items.length / 2)
    const first = await this.runAll(items.slice(0, half), work, options)
    return first.concat(await this.runAll(items.slice(half), work, options))
  }

  async #drainLane(lane: string, waiting: Caller[]): Promise<void> {
    this.#lanes.set(lane, waiting)
    while (waiting.length > 0) {
      // Take the callers up to the first that edits a job a second time.
      const ids = waiting.slice(0, this.#link.maxAtomicJobs).map(({ options }) => options.id)
      const repeated = ids.findIndex((id, i) => id !== undefined && ids.indexOf(id) < i)
      await this.#commitWithRetries(waiting.splice(0, repeated < 0 ? ids.length : repeated))
    }
    this.#lanes.delete(lane)
  }

  async #commitWithRetries(callers: readonly Caller[]): Promise<void> {
    const { world } = this.#link
    try {
      for (let tries = 0; !(await this.#attempt(callers, tries === 0)); tries++)
        if (tries >= instantRetries)
          await pause(world, backoffMs(world.random, raceBackoff, tries - instantRetries), undefined, true)
    } catch (error) {
      // Any other error may come from one caller's work, so each caller then runs alone.
      const concernsAllCallers = isAlthingError(error) && (error.retryable || error.outcome === 'unknown')
      for (const caller of callers) {
        if (concernsAllCallers || callers.length === 1) caller.reject(error)
        else await this.#commitWithRetries([caller])
      }
    }
  }

  /** Returns false after a conflict. A first try starts from the claims' cached jobs, and later ones read the jobs. */
  async #attempt(callers: readonly Caller[], isFirstTry: boolean): Promise<boolean> {
    const edit = new Edit(this.#link)
    const claims: Claim[] = []
    for (const { options } of callers) if (options.claim?.isOver === false) claims.push(options.claim)
    const mayBeStale = isFirstTry && claims.length > 0
    // Only a commit proves that a cached job is up to date, so each is included even if nothing changes it.
    if (mayBeStale) for (const { job } of claims) edit.include(Entry.of(this.#link.keys.name, job)).set()
    const results: unknown[] = []
    try {
      for (const { work } of callers) results.push(await work(edit))
    } catch (error) {
      if (mayBeStale) return false
      throw error
    }
    for (const { options } of callers) options.beforeCommit?.()
    if (!(await edit.commit())) return false
    for (const claim of claims) this.#refresh(claim, edit)
    for (const [i, caller] of callers.entries()) caller.resolve(results[i])
    return true
  }

  /** Updates a claim's cached job after a commit, or marks the claim as over if the job has left its delivery. */
  #refresh(claim: Claim, { versions }: Edit): void {
    for (const [entry, version] of versions) {
      const { stored, queue } = entry
      if (queue !== this.#link.keys.name || stored?.id !== claim.job.id) continue
      if (entry.state !== 'active' || stored.delivery !== claim.job.delivery) claim.isOver = true
      else {
        const { note = '', body = stored.body, priority = stored.priority } = entry.asChange(stored)
        claim.job = { ...claim.job, version, note, body, priority }
      }
    }
  }
}
