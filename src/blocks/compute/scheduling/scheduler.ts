import { anySignal } from '../../../core/base/any-signal.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { createDeferred } from '../../../core/base/deferred.ts'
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

/** Pauses and patience end without a change in the store. */
const lookMs = 250
const emptyLookMs = 10_000
const choresMs = 1_000
/** Readers replay the history since a report, so an unchanged one is written again this often. */
const reportMs = 10_000
/** A round costs more in a larger pool. So it rests a millisecond for this many workers and runs, and more changes share the next round. */
const sizePerRestMs = 50

/** Stands for the role of the scheduler until the signal fires. */
export function schedule(parts: SchedulerParts, signal: AbortSignal): Promise<void> {
  const role = { ...parts, key: keys.scheduler, what: 'the role of the scheduler' }
  return holdRole(role, signal, (hold, lease) => new SchedulerTerm(parts, hold, signal).run(lease))
}

/**
 * One term of the scheduler. It follows the store, decides, writes under its fence, and waits until it has seen its own writes. So it never gives the same room away
 * twice. If the outcome of a write is unknown, the term ends.
 */
class SchedulerTerm {
  readonly #parts: SchedulerParts
  readonly #hold: ExclusiveHold
  readonly #end = new AbortController()
  readonly #over: AbortSignal
  readonly #writes: SharedWrites
  readonly #pool: Pool
  readonly #services: ServiceKeeper
  readonly #stragglers = new Stragglers()
  #queueLengths = new Map<string, number>()
  #areChoresDue = false
  #hasScoreFailed = false
  #seenAt = -1
  /** No result expires before this wall time, unless a task has changed since it was read. */
  #sweepAtMs = 0
  #haveTasksChanged = false
  #reported: string | undefined
  #changed = createDeferred<void>()

  constructor(parts: SchedulerParts, hold: ExclusiveHold, signal: AbortSignal) {
    this.#parts = parts
    this.#hold = hold
    this.#over = anySignal([signal, hold.lost, this.#end.signal])
    this.#writes = new SharedWrites(parts.store, addsJob)
    // Wall clocks differ and are set. Waits count from when this scheduler first sees a record.
    this.#pool = new Pool(() => parts.world.clock.monotonicMs())
    this.#services = new ServiceKeeper(this.#pool, () => randomId(parts.world))
  }

  async run(lease: LeaseId): Promise<void> {
    const { store, world } = this.#parts
    const onState = (state: RangeState): void => this.#onState(state)
    const following = followRange({
      store,
      world,
      range: prefixRange(keys.live),
      signal: this.#over,
      onState,
    })
    try {
      await Promise.race([following, this.#decide(), this.#doChores(lease)])
    } finally {
      this.#end.abort()
      this.#changed.resolve()
    }
  }

  #onState({ revision, kvs, changed }: RangeState): void {
    // Changes were missed: the next term reads everything anew.
    if (changed === undefined && this.#seenAt >= 0) return this.#end.abort()
    for (const key of changed ?? kvs.keys()) {
      this.#pool.apply(key, kvs.get(key))
      this.#haveTasksChanged ||= key.startsWith(keys.tasks)
    }
    this.#seenAt = revision
    this.#changed.resolve()
    this.#changed = createDeferred()
  }

  async #decide(): Promise<void> {
    const { world } = this.#parts
    const pool = this.#pool
    await this.#untilSeen(0)
    while (!this.#over.aborted) {
      const changed = this.#changed.promise
      await this.#write(this.#upkeep())
      await this.#write(this.#plan())
      const restMs = (pool.workers.size + pool.runs.size) / sizePerRestMs
      if (restMs >= 1) await pause(world, restMs, this.#over)
      const isEmpty = pool.tasks.size + pool.runs.size + pool.services.size === 0
      const polling = forUpkeep(world, world.clock.isFake ? this.#untilRetryMs() : Infinity)
      await settledWithin(polling, changed, isEmpty ? emptyLookMs : lookMs, false)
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
    const slow = this.#stragglers.look(this.#pool, monotonicMs)
    if (this.#pool.lines.size === 0 && slow.length === 0) return []
    const plan = new Plan(this.#pool, monotonicMs, this.#score())
    for (const [run, task] of slow) plan.copy(task, run)
    const starting = ({ task: { id, nonce, needs, tenant }, worker }: Start) =>
      putJson(runKey(worker, id), { nonce, needs, tenant, atMs, asOf: this.#seenAt } satisfies RunRecord)
    return [
      ...plan.starts.map((starts) => ({ compare: [], then: starts.map(starting) })),
      ...plan.stops.map(({ run, forTask }) =>
        stopping(run, `it was preempted for task ${nameOfSegment(forTask)}`),
      ),
    ]
  }

  /** A user's score that throws must not stop all tasks. */
  #score(): FitScore | undefined {
    const { score, world } = this.#parts
    if (score === undefined) return undefined
    return (needs, candidate) => {
      try {
        return score(needs, candidate)
      } catch (error) {
        if (!this.#hasScoreFailed)
          logUserError(
            world,
            'error',
            'the custom score function threw while ranking workers for a task; spreading tasks over the workers instead',
            error,
            { needs },
          )
        this.#hasScoreFailed = true
        return spread(needs, candidate)
      }
    }
  }

  async #write(writes: readonly QueueWrite[]): Promise<void> {
    if (this.#over.aborted) return
    const fence = fenceCompare(this.#hold.fence)
    const written = writes.map(({ compare, then }) =>
      this.#writes.write({ compare: [fence, ...compare], then }),
    )
    for (const revision of await Promise.all(written)) await this.#untilSeen(revision ?? 0)
  }

  async #untilSeen(revision: number): Promise<void> {
    while (this.#seenAt < revision && !this.#over.aborted) await this.#changed.promise
  }

  /** What needs reads of its own, or a look at every task. */
  async #doChores(lease: LeaseId): Promise<void> {
    const { world } = this.#parts
    const signal = this.#over
    while (!signal.aborted) {
      this.#areChoresDue = true
      try {
        await this.#reportBacklog(lease)
        await this.#measureQueues()
        await this.#sweepResults()
      } catch (error) {
        await loopFailed(
          world,
          signal,
          'the compute scheduler could not read queue lengths for autoscaling, or delete expired task results; retrying',
          error,
        )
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
    const then = [
      backlog
        ? putJson(keys.backlog, { ...backlog, revision: this.#seenAt }, lease)
        : deleteKey(keys.backlog),
    ]
    try {
      await store.txn({ compare: [fenceCompare(fence)], then }, { signal: this.#over })
      this.#reported = text
    } catch (error) {
      // The write may have been applied, so the next round writes in any case.
      this.#reported = ''
      await loopFailed(
        world,
        this.#over,
        'the compute scheduler could not report its waiting tasks; retrying',
        error,
      )
    }
  }

  async #sweepResults(): Promise<void> {
    const { store, world } = this.#parts
    const nowMs = world.clock.wallMs()
    // A task may end before the first state is read.
    if (this.#seenAt < 0 || (!this.#haveTasksChanged && nowMs < this.#sweepAtMs)) return
    this.#haveTasksChanged = false
    // After a failure, the next round tries again.
    this.#sweepAtMs = 0
    this.#sweepAtMs = await endedTasks.firstDueMs(store, this.#over)
    if (this.#sweepAtMs <= nowMs) await endedTasks.sweep(store, nowMs, this.#over)
  }

  async #measureQueues(): Promise<void> {
    const lengths = new Map<string, number>()
    for (const { scale } of this.#pool.services.values()) {
      if (scale?.by !== 'queue') continue
      const { store, world } = this.#parts
      lengths.set(
        scale.queue,
        await withLinks(store, world, (links) => queueLength(links.to(scale.queue), { signal: this.#over })),
      )
    }
    this.#queueLengths = lengths
  }

  #now(): Now {
    const { clock } = this.#parts.world
    return { wallMs: clock.wallMs(), monotonicMs: clock.monotonicMs() }
  }
}
