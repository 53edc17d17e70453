import type { StoredJob } from '../../../core/contracts/job-store.ts'
import type { KeepJobs } from '../job-options.ts'
import type { Edit } from './edit.ts'
import { Entry } from './entry.ts'
import { erase } from './erase.ts'
import { settleAndRelease } from './job-family.ts'
import type { QueueData } from './queue-data.ts'

/** One pass, with the strictest limits of the callers that share it. */
interface Round {
  /** How many finished jobs wait for this pass. About as many old ones will be removed. */
  ends: number
  count: number
  age: number
  limit: number
}

const maxPage = 1_000

// Implements `removeOnComplete` and `removeOnFail`: it removes the finished jobs beyond a count or age, with their
// logs, and updates their parents. Concurrent callers share one pass.
export class JobTrims {
  readonly #data: QueueData
  readonly #state: 'completed' | 'dead'
  #next: Round | undefined
  #last: Promise<void> = Promise.resolve()
  readonly #pendingTrims = new Map<string, Promise<boolean>>()

  constructor(data: QueueData, state: 'completed' | 'dead') {
    this.#data = data
    this.#state = state
  }

  /**
   * Removes old completed jobs in the same commit that completes the next job. Call it just before that
   * commit is sent. Returns false if {@link keep} must still run to remove further jobs or their keys.
   */
  keepWithEnd({ count: keep, age, limit = maxPage }: KeepJobs): Promise<boolean> {
    const { link, keys, world } = this.#data
    // A custom `limit` applies to each finished job, so such a trim cannot be shared.
    const hasWholeBounds = [keep ?? 0, age ?? 0].every((bound) => Number.isSafeInteger(bound) && bound >= 0)
    if (limit !== maxPage || !hasWholeBounds) return Promise.resolve(false)
    const name = `${keep} ${age}`
    const send = async (): Promise<boolean> => {
      await new Promise<void>((resolve) => world.timers.immediate(resolve))
      this.#pendingTrims.delete(name)
      const ageMs = typeof age === 'number' ? age * 1_000 : undefined
      const { queue } = link
      const trim = { queue, type: 'trim', state: this.#state, most: maxPage, keep, ageMs } as const
      const outcome = await link.batcher.run({ commands: [trim], unlessKeysIn: keys.ofJobs })
      const reply = outcome.refused === undefined ? outcome.replies[0] : undefined
      return reply?.type === 'trim' && reply.ids.length < maxPage
    }
    const trimmed = this.#pendingTrims.get(name) ?? send().catch(() => false)
    this.#pendingTrims.set(name, trimmed)
    return trimmed
  }

  /** Removes finished jobs that exceed the count or age limit. */
  keep({ count = Infinity, age = Infinity, limit = maxPage }: KeepJobs): Promise<void> {
    const round = this.#next ?? { ends: 0, count, age, limit: 0 }
    round.ends += 1
    round.limit += limit
    round.count = Math.min(round.count, count)
    round.age = Math.min(round.age, age)
    const run = (): Promise<void> => this.#run(round)
    if (this.#next === undefined) this.#last = this.#last.then(run, run)
    this.#next = round
    return this.#last
  }

  async #run({ ends, count, age, limit: maxAged }: Round): Promise<void> {
    const { link } = this.#data
    const state = this.#state
    this.#next = undefined
    let removed = 0
    // The first page has one job more than expected, which usually shows that no second page is needed.
    for (let limit = Math.min(ends + 1, maxPage); ; limit = Math.min(limit * 4, maxPage)) {
      // The count is read after the list, so that a trim by another process makes this one keep more, not less.
      const { jobs, cursor } = await link.jobs.list(link.queue, { state, limit })
      const { counts, nowMs } = await link.status()
      const excess = jobs.filter(
        ({ atMs }, i) => i < counts[state] - count || (removed + i < maxAged && atMs <= nowMs - age * 1_000),
      )
      await this.#remove(excess)
      removed += excess.length
      if (excess.length < jobs.length || cursor === undefined || limit === maxPage) return
    }
  }

  async #remove(jobs: readonly StoredJob[]): Promise<void> {
    const { editor, name } = this.#data
    let isFirstTry = true
    await editor.runAll(jobs, async (edit: Edit, part) => {
      const listed = part.map((job) => Entry.of(name, job))
      if (isFirstTry) for (const entry of listed) edit.include(entry)
      isFirstTry = false
      await edit.load(listed)
      for (const listedJob of listed) {
        const entry = await edit.job(listedJob)
        if (entry === undefined || entry.stored?.version !== listedJob.stored?.version) continue
        await settleAndRelease(edit, entry, 'dropped')
        erase(edit, entry)
      }
      return []
    })
  }
}
