import { anySignal } from '../../../core/base/any-signal.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import type { LeaseParts } from '../../../core/block/store-parts.ts'
import { untilTickMs, forUpkeep } from '../../../core/contracts/beat.ts'
import { loopFailed } from '../../../core/contracts/background-failure.ts'
import { logUserError } from '../../../core/contracts/log-user-error.ts'
import type { LeaseId } from '../../../core/contracts/store.ts'
import { pause, settledWithin } from '../../../core/contracts/waiting.ts'
import type { ExclusiveHold } from '../../../core/block/exclusive-hold.ts'
import { fenceCompare } from '../../../core/block/fencing.ts'
import { deleteKey, putJson } from '../../../core/block/key-operations.ts'
import { nameOfSegment, randomId } from '../../../core/block/names.ts'
import { followRange, type RangeState } from '../../../core/block/range-follower.ts'
import { holdRole } from '../../../core/block/role.ts'
import { queueLength } from '../../queues/inbox.ts'
import { withLinks } from '../../queues/queue-link.ts'
import { type QueueWrite, SharedWrites } from '../../../core/block/shared-writes.ts'
import { endedTasks, keys, runKey } from '../compute-keys.ts'
import type { RunRecord } from '../records.ts'
import { backlogOf } from './backlog.ts'
import { type FitScore, spread } from './fit-score.ts'
import { Plan, type Start } from './plan.ts'
import { Pool } from './pool.ts'
import { ServiceKeeper } from './service-keeper.ts'
import { Stragglers } from './stragglers.ts'
import { jobUpkeep, type Now, runUpkeep, stopping } from './upkeep.ts'
import { addsJob } from '../../queues/queue-reserve.ts'

export interface SchedulerParts extends LeaseParts {
  readonly ttlMs: number
  readonly score?: FitScore
}

/** How often to plan without a change in the store, since retry delays and other waits end by time alone. */
const replanMs = 250
const idleReplanMs = 10_000
const choresMs = 1_000
/** Readers replay the history since the last backlog report, so even an unchanged one is rewritten this often. */
const reportMs = 10_000
/** Rounds cost more in a large pool. The scheduler rests 1 ms per this many workers and runs, to batch changes. */
const sizePerRestMs = 50

/** Campaigns to be the pool's scheduler, and schedules tasks whenever elected, until the signal fires. */
export function schedule(parts: SchedulerParts, signal: AbortSignal): Promise<void> {
  const role = { ...parts, key: keys.scheduler, what: 'the role of the scheduler' }
  return holdRole(role, signal, (hold, lease) => new SchedulerTerm(parts, hold, signal).run(lease))
}

/**
 * One term of the elected scheduler. It watches the store, decides, writes under its fencing token, and waits until it
 * has seen its own writes, so it never allocates the same capacity twice. A write of unknown outcome ends the term.
 */
class SchedulerTerm {
  readonly #parts: SchedulerParts
  readonly #hold: ExclusiveHold
  readonly #ending = new AbortController()
  readonly #ended: AbortSignal
  readonly #writes: SharedWrites
  readonly #pool: Pool
  readonly #services: ServiceKeeper
  readonly #stragglers = new Stragglers()
  #queueLengths = new Map<string, number>()
  #areChoresDue = false
  #hasScoreFailed = false
  #revision = -1
  /** No result expires before this wall time, unless tasks have changed since it was read. */
  #nextExpiryMs = 0
  #haveTasksChanged = false
  /** The backlog summary that was last written, as text. */
  #reported: string | undefined
  #changed = Promise.withResolvers<void>()

  constructor(parts: SchedulerParts, hold: ExclusiveHold, signal: AbortSignal) {
    this.#parts = parts
    this.#hold = hold
    this.#ended = anySignal([signal, hold.lost, this.#ending.signal])
    this.#writes = new SharedWrites(parts.store, addsJob)
    // Wall clocks differ and can jump, so waits count from when this scheduler first sees a record.
    this.#pool = new Pool(() => parts.world.clock.monotonicMs())
    this.#services = new ServiceKeeper(this.#pool, () => randomId(parts.world))
  }

  async run(lease: LeaseId): Promise<void> {
    const { store, world } = this.#parts
    const onState = (state: RangeState): void => this.#onState(state)
    const range = prefixRange(keys.live)
    const following = followRange({ store, world, range, signal: this.#ended, onState })
    try {
      await Promise.race([following, this.#decide(), this.#doChores(lease)])
    } finally {
      this.#ending.abort()
      this.#changed.resolve()
    }
  }

  #onState({ revision, kvs, changed }: RangeState): void {
    // The watch missed changes. End the term, so that the next one reads everything again.
    if (changed === undefined && this.#revision >= 0) return this.#ending.abort()
    for (const key of changed ?? kvs.keys()) {
      this.#pool.apply(key, kvs.get(key))
      this.#haveTasksChanged ||= key.startsWith(keys.tasks)
    }
    this.#revision = revision
    this.#changed.resolve()
    this.#changed = Promise.withResolvers()
  }

  /** The main loop: handles failed runs (attempts), starts and preempts tasks, and then waits for a change. */
  async #decide(): Promise<void> {
    const { world } = this.#parts
    const pool = this.#pool
    await this.#untilSeen(0)
    while (!this.#ended.aborted) {
      const changed = this.#changed.promise
      await this.#write(this.#upkeep())
      await this.#write(this.#plan())
      const restMs = (pool.workers.size + pool.runs.size) / sizePerRestMs
      if (restMs >= 1) await pause(world, restMs, this.#ended)
      const isEmpty = pool.tasks.size + pool.runs.size + pool.services.size === 0
      // Under a test's fake clock, wake only for a retry that is due.
      const polling = forUpkeep(world, world.clock.isFake ? this.#untilRetryMs() : Infinity)
      await settledWithin(polling, changed, isEmpty ? idleReplanMs : replanMs, false)
    }
  }

  #untilRetryMs(): number {
    const { monotonicMs } = this.#now()
    const waitsMs = [...this.#pool.tasks.values()].map(
      ({ sinceMs, retry }) => sinceMs + (retry?.pauseMs ?? 0) - monotonicMs,
    )
    return Math.min(...waitsMs.filter((ms) => ms > 0))
  }

  #upkeep(): readonly QueueWrite[] {
    const now = this.#now()
    const message = 'a compute task lost its worker and has no attempts left'
    const onLost: Now['onLost'] = ({ name, id }, failure) =>
      logUserError(this.#parts.world, 'final', message, failure, { task: name, id })
    const writes = runUpkeep(this.#pool, { ...now, onLost })
    if (!this.#areChoresDue) return writes
    this.#areChoresDue = false
    return [...writes, ...jobUpkeep(this.#pool, now), ...this.#services.upkeep(now, this.#queueLengths)]
  }

  #plan(): readonly QueueWrite[] {
    const { wallMs: atMs, monotonicMs } = this.#now()
    const slow = this.#stragglers.findSlow(this.#pool, monotonicMs)
    if (this.#pool.queues.size === 0 && slow.length === 0) return []
    const plan = new Plan(this.#pool, monotonicMs, this.#score())
    for (const [run, task] of slow) plan.duplicate(task, run)
    const starting = ({ task: { id, nonce, needs, tenant }, worker }: Start) =>
      putJson(runKey(worker, id), { nonce, needs, tenant, atMs, asOf: this.#revision } satisfies RunRecord)
    return [
      ...plan.starts.map((starts) => ({ compare: [], then: starts.map(starting) })),
      ...plan.stops.map(({ run, forTask }) =>
        stopping(run, `it was preempted for task ${nameOfSegment(forTask)}`),
      ),
    ]
  }

  /** Wraps the user's score function, so that an error in it does not stop all scheduling. */
  #score(): FitScore | undefined {
    const { score, world } = this.#parts
    if (score === undefined) return undefined
    return (needs, candidate) => {
      try {
        return score(needs, candidate)
      } catch (error) {
        const message =
          'the custom score function threw while ranking workers for a task; spreading tasks over the workers instead'
        if (!this.#hasScoreFailed) logUserError(world, 'error', message, error, { needs })
        this.#hasScoreFailed = true
        return spread(needs, candidate)
      }
    }
  }

  async #write(writes: readonly QueueWrite[]): Promise<void> {
    if (this.#ended.aborted) return
    const fence = fenceCompare(this.#hold.fence)
    const written = writes.map(({ compare, then }) =>
      this.#writes.write({ compare: [fence, ...compare], then }),
    )
    for (const revision of await Promise.all(written)) await this.#untilSeen(revision ?? 0)
  }

  async #untilSeen(revision: number): Promise<void> {
    while (this.#revision < revision && !this.#ended.aborted) await this.#changed.promise
  }

  /** The periodic work that needs its own reads, or a scan of every task. */
  async #doChores(lease: LeaseId): Promise<void> {
    const { world } = this.#parts
    const signal = this.#ended
    while (!signal.aborted) {
      this.#areChoresDue = true
      try {
        await this.#reportBacklog(lease)
        await this.#measureQueues()
        await this.#sweepResults()
      } catch (error) {
        const message =
          'the compute scheduler could not read queue lengths for autoscaling, or delete expired task results; retrying'
        await loopFailed(world, signal, message, error)
      }
      await pause(forUpkeep(world), untilTickMs(world.clock, choresMs), signal)
    }
  }

  async #reportBacklog(lease: LeaseId): Promise<void> {
    const { store, world } = this.#parts
    const { fence } = this.#hold
    const backlog = backlogOf(this.#pool, fence.token)
    const text = backlog && JSON.stringify([backlog, Math.floor(world.clock.monotonicMs() / reportMs)])
    if (text === this.#reported) return
    const summary = backlog && { ...backlog, revision: this.#revision }
    const then = [summary ? putJson(keys.backlog, summary, lease) : deleteKey(keys.backlog)]
    try {
      await store.txn({ compare: [fenceCompare(fence)], then }, { signal: this.#ended })
      this.#reported = text
    } catch (error) {
      // The write may have been applied, so the next round writes in any case.
      this.#reported = ''
      const message = 'the compute scheduler could not report its waiting tasks; retrying'
      await loopFailed(world, this.#ended, message, error)
    }
  }

  async #sweepResults(): Promise<void> {
    const { store, world } = this.#parts
    const nowMs = world.clock.wallMs()
    // A task may end before the first state is read.
    if (this.#revision < 0 || (!this.#haveTasksChanged && nowMs < this.#nextExpiryMs)) return
    this.#haveTasksChanged = false
    // Reset first, so that the next round tries again if this read fails.
    this.#nextExpiryMs = 0
    this.#nextExpiryMs = await endedTasks.firstDueMs(store, this.#ended)
    if (this.#nextExpiryMs <= nowMs) await endedTasks.sweep(store, nowMs, this.#ended)
  }

  async #measureQueues(): Promise<void> {
    const lengths = new Map<string, number>()
    for (const { scale } of this.#pool.services.values()) {
      if (scale?.by !== 'queue') continue
      const { store, world } = this.#parts
      const call = { signal: this.#ended }
      const length = await withLinks(store, world, (links) => queueLength(links.to(scale.queue), call))
      lengths.set(scale.queue, length)
    }
    this.#queueLengths = lengths
  }

  #now(): Now {
    const { clock } = this.#parts.world
    return { wallMs: clock.wallMs(), monotonicMs: clock.monotonicMs() }
  }
}
