import { maxCrashes } from '../../../core/block/interrupted-work.ts'
import { untilFired } from '../../../core/contracts/waiting.ts'
import { CronService } from '../cron.ts'
import { decodeRecord, historyRange } from '../cron-keys.ts'
import type { CronRun, ScheduleOptions } from '../cron-types.ts'
import { everPut } from '../../../testing/checkers/event-log.ts'
import { checkOccurrencesOnce, type ObservedRun } from './occurrences-once.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import type { User } from '../../../testing/recipe-simulation/user.ts'
import { Workload } from '../../../testing/recipe-simulation/workload.ts'

const everyMs = 1_000
const sharedOptions = {
  missed: 'run-all',
  maxMissed: 500,
  startWithin: '5s',
  overlap: 'queue',
  maxRuns: 100,
} as const

/** The simulation's workload for cron. Every user registers two schedules: one at-most-once, and one at-least-once. */
export class CronWorkload extends Workload {
  readonly leavesNothingUnder = ['/althing/cron/runs/', '/althing/cron/clocks/']
  /** A new process must first register the schedule, and then wait for its next occurrence. */
  override readonly takeOverMs = this.stage.configuration.ttlMs + 2 * everyMs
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

  async use(user: User): Promise<void> {
    const cron = new CronService({ ...user.parts, instance: user.name })
    await user.insisted(() => cron.schedule(this.#schedule(user, 'at-most-once')))
    await user.insisted(() => cron.schedule(this.#schedule(user, 'at-least-once')))
    while (!user.isStopping()) await user.pause(200)
    await cron.close()
  }

  override judge(): InvariantViolation | undefined {
    const history = everPut(this.stage.log.events, historyRange('at-least-once'))
    const records = history.flatMap((kv) => decodeRecord(kv) ?? [])
    return checkOccurrencesOnce(this.#runs, everyMs, records, this.#hasDefaults ? maxCrashes : Infinity)
  }

  #schedule(user: User, delivery: 'at-most-once' | 'at-least-once'): ScheduleOptions {
    return {
      ...sharedOptions,
      name: delivery,
      every: everyMs,
      ttl: user.ttlMs,
      ...(delivery === 'at-least-once' && this.#hasDefaults ? {} : { delivery, attempts: 100 }),
      maxHistory: 1_000,
      run: async (run) => {
        const observed = this.#begin(user, run)
        await user.pause(Math.min(user.random.exponential(600), 3_000))
        if (!run.isHeld) return
        observed.hasEnded = true
        this.counts.ended++
        this.rounds++
      },
    }
  }

  #begin(user: User, run: CronRun): ObservedRun {
    const { name, id, attempt, token, scheduledMs, kind } = run
    const observed = { schedule: name, id, attempt, token, scheduledMs, by: user.name, hasEnded: false }
    this.#runs.push(observed)
    this.counts.begun++
    const what = `${name} ${id}, attempt ${attempt},`
    // This is checked at once, since a bug that repeats an occurrence forever would never reach the final check.
    if (this.#startedAttempts.has(what)) user.violated('occurrences-once', `${what} was given twice`)
    this.#startedAttempts.add(what)
    if (kind === 'missed') this.counts.missed++
    if (attempt > 1) this.counts.again++
    user.observations.acquired(user, run)
    return observed
  }

  /** Registers a schedule whose runs never end by themselves. Resolves when this user gets the given attempt. */
  async #heldRun(user: User, attempt: number): Promise<void> {
    const cron = new CronService({ ...user.parts, instance: user.name })
    await new Promise<void>((resolve, reject) => {
      const run = async (held: CronRun): Promise<void> => {
        if (held.attempt >= attempt) resolve()
        await untilFired(held.signal)
      }
      const schedule = { name: 'succession', every: everyMs, ttl: user.ttlMs, run }
      user.insisted(() => cron.schedule({ ...schedule, delivery: 'at-least-once' })).catch(reject)
    })
  }
}
