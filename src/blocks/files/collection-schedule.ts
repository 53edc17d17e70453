import { detached } from '../../core/base/async-context.ts'
import { backoffMs } from '../../core/base/backoff.ts'
import { isPermanent, reportFailure } from '../../core/contracts/background-failure.ts'
import { forUpkeep } from '../../core/contracts/beat.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { pause } from '../../core/contracts/waiting.ts'
import { upkeepDuty } from '../../core/serverless/upkeep-duty.ts'
import type { LockService } from '../locks/lock.ts'
import { Collector, type CollectorParts } from './collector.ts'
import { hasDueGarbage } from './due-garbage.ts'

export interface ScheduleParts extends CollectorParts {
  readonly locks: LockService
  readonly ttlMs: number
  readonly everyMs: number
  readonly closing: AbortSignal
}

// Decides when this process collects the garbage of files. Once it has changed a file, it makes full passes. Until
// then it only deletes what is due, and stops if that is refused. A serverless client (one with `world.shifts`) has
// no timer: it collects in `work()`, and whenever it uses files.
export class CollectionSchedule {
  readonly #parts: ScheduleParts
  /** Runs a pass if one is due. Set only in a serverless client. */
  readonly #collectIfDue: (() => Promise<unknown>) | undefined
  #running: Promise<unknown> | undefined
  #wake = new AbortController()
  #hasChanged = false
  #isRefused = false

  constructor(parts: ScheduleParts) {
    const { world, everyMs, closing } = parts
    this.#parts = parts
    if (world.shifts === undefined) {
      closing.addEventListener('abort', () => this.#wake.abort())
      this.#running = detached(() => this.#keepCollecting())
      return
    }
    const duty = upkeepDuty(world, everyMs, () => (this.#running = this.#pass()))
    closing.addEventListener('abort', world.shifts.add(duty))
    this.#collectIfDue = () => duty.look(closing)
  }

  /** Resolves once `closing` has fired and no pass is running. */
  get ended(): Promise<unknown> | undefined {
    return this.#running
  }

  /** Call this on each read or change of files. */
  used(isChange: boolean): void {
    if (isChange && !this.#hasChanged) {
      this.#hasChanged = true
      this.#wake.abort()
    }
    if (this.#collectIfDue !== undefined) void detached(this.#collectIfDue)
  }

  /**
   * Makes a pass at each interval. The first change restarts the loop, so that a short-lived program makes one soon.
   */
  async #keepCollecting(): Promise<void> {
    const { world, everyMs, closing } = this.#parts
    while (!closing.aborted) {
      const { signal } = (this.#wake = new AbortController())
      await pause(world, Math.min(1_000, everyMs), signal)
      while (!signal.aborted && (await this.#pass()))
        await pause(forUpkeep(world), backoffMs(world.random, { minMs: everyMs, maxMs: everyMs }, 0), signal)
      if (!signal.aborted) return
    }
  }

  /** Makes one pass. The lock only avoids duplicate work. Returns false if the store is closed, and never rejects. */
  async #pass(): Promise<boolean> {
    const { world, locks, ttlMs, keepDeletedMs, closing: signal } = this.#parts
    const isWriter = this.#hasChanged
    try {
      if (!isWriter && (this.#isRefused || !(await hasDueGarbage(this.#parts, signal, keepDeletedMs))))
        return true
      const lock = await locks.tryAcquire('althing/files/collector', { ttl: ttlMs, signal })
      try {
        if (lock !== null) await new Collector(this.#parts, signal).run(isWriter ? 'routine' : 'due')
      } finally {
        await lock?.release()
      }
    } catch (error) {
      if (signal.aborted || isAlthingError(error, 'closed')) return false
      if (!isWriter && (isPermanent(error) || isAlthingError(error, 'conflict'))) this.#isRefused = true
      else
        reportFailure(world, 'could not reclaim the space of deleted files; retrying in the next pass', error)
    }
    return true
  }
}
