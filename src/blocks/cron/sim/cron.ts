import { maxCrashes } from '../../../core/block/interrupted-work.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import { CronService } from '../cron.ts'
import { decodeRecord, historyRange } from '../cron-keys.ts'
import type { CronRecord, CronRun, ScheduleOptions } from '../cron-types.ts'
import { isInRange } from '../../../testing/checkers/event-log.ts'
import { checkOccurrencesOnce, type ObservedRun } from './occurrences-once.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import { insisted, type User } from '../../../testing/recipe-simulation/user.ts'
import { type CreateWorkload, Workload } from '../../../testing/recipe-simulation/workload.ts'

const everyMs = 1_000
const sharedOptions = {
  missed: 'run-all',
  maxMissed: 500,
  startWithin: '5s',
  overlap: 'queue',
  maxRuns: 100,
} as const

/** The simulation's workload for cron. Every user registers two schedules: one at-most-once, and one at-least-once. */
class CronWorkload extends Workload {
  readonly leavesNothingUnder = ['/althing/cron/runs/', '/althing/cron/clocks/']
  readonly #runs: ObservedRun[] = []
  readonly #startedAttempts = new Set<string>()
  /** If true, the at-least-once schedule sets neither `delivery` nor `attempts`. */
  readonly #hasDefaults = this.stage.random('defaults').chance(0.5)
  readonly counts = { begun: 0, ended: 0, missed: 0, again: 0 }

  /** For the takeover test: starts a run that never ends. `takeOver` waits for its second attempt. */
  take(user: User): Promise<void> {
    return this.#heldRun(user, 1)
  }

  override takeOver(user: User): Promise<void> {
    return this.#heldRun(user, 2)
  }

  /** A new process must first register the schedule, and then wait for its next occurrence. */
  override get takeOverMs(): number {
    return super.takeOverMs + 2 * everyMs
  }

  async use(user: User): Promise<void> {
    const cron = new CronService({ ...user, instance: user.name })
    await insisted(user, () => cron.schedule(this.#schedule(user, 'at-most-once')))
    await insisted(user, () => cron.schedule(this.#schedule(user, 'at-least-once')))
    while (!user.isStopping()) await pause(user.world, 200)
    await cron.close()
  }

  override judge(): InvariantViolation | undefined {
    return checkOccurrencesOnce(
      this.#runs,
      everyMs,
      this.#recorded(),
      this.#hasDefaults ? maxCrashes : Infinity,
    )
  }

  /** Every history record that the at-least-once schedule has ever written. */
  #recorded(): CronRecord[] {
    const range = historyRange('at-least-once')
    return this.stage.log.events.revisions.flatMap(({ events }) =>
      events.flatMap((event) => {
        if (event.type !== 'put' || !isInRange(range, event.kv.key)) return []
        return decodeRecord(event.kv) ?? []
      }),
    )
  }

  #schedule(user: User, delivery: 'at-most-once' | 'at-least-once'): ScheduleOptions {
    const { configuration, random, world } = user
    return {
      ...sharedOptions,
      name: delivery,
      every: everyMs,
      ttl: configuration.ttlMs,
      ...(delivery === 'at-least-once' && this.#hasDefaults ? {} : { delivery, attempts: 100 }),
      maxHistory: 1_000,
      run: async (run) => {
        const observed = this.#begin(user, run)
        await pause(world, Math.min(random.exponential(600), 3_000))
        if (!run.isHeld) return
        observed.hasEnded = true
        this.counts.ended++
        this.rounds++
      },
    }
  }

  #begin(user: User, run: CronRun): ObservedRun {
    const { name, id, attempt, token, scheduledMs, kind, fence, lost } = run
    const observed = { schedule: name, id, attempt, token, scheduledMs, by: user.name, hasEnded: false }
    this.#runs.push(observed)
    this.counts.begun++
    const what = `${name} ${id}, attempt ${attempt},`
    // This is checked at once, since a bug that repeats an occurrence forever would never reach the final check.
    if (this.#startedAttempts.has(what))
      user.observations.violated('occurrences-once', `${what} was given twice`)
    this.#startedAttempts.add(what)
    if (kind === 'missed') this.counts.missed++
    if (attempt > 1) this.counts.again++
    user.observations.acquired(user, {
      name,
      token,
      fence,
      lost,
      get isHeld() {
        return run.isHeld
      },
    })
    return observed
  }

  /** Registers a schedule whose runs never end by themselves. Resolves when this user gets the given attempt. */
  async #heldRun(user: User, attempt: number): Promise<void> {
    const cron = new CronService({ ...user, instance: user.name })
    await new Promise<void>((resolve, reject) => {
      const run = async (held: CronRun): Promise<void> => {
        if (held.attempt >= attempt) resolve()
        await new Promise<void>((ended) => held.signal.addEventListener('abort', () => ended()))
      }
      const { ttlMs } = user.configuration
      const schedule = {
        name: 'succession',
        every: everyMs,
        ttl: ttlMs,
        delivery: 'at-least-once',
        run,
      } as const
      insisted(user, () => cron.schedule(schedule)).catch(reject)
    })
  }
}

export const createWorkload: CreateWorkload = (stage) => new CronWorkload(stage)
