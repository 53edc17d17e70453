import { every } from '../../core/contracts/every.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import type { AcceptedWeakness } from '../../core/block/accepted-weaknesses.ts'
import { bySeverity, diagnose } from './diagnose.ts'
import { FindingAges } from './finding-ages.ts'
import { type Finding, orUnchecked } from '../../server/diagnosis/finding.ts'
import type { MemberAnswer } from '../../server/diagnosis/member-answer.ts'
import { stuckLog } from './work-findings.ts'
import { detached } from '../../core/base/async-context.ts'

export interface HealthWatchOptions {
  readonly world: World
  /** Every member as it answers now. */
  ask(): Promise<readonly MemberAnswer[]>
  /** What programs have accepted on the cluster's own store. */
  accepted?(): Promise<readonly AcceptedWeakness[]>
  /** The findings about the application. `isAsked` is false for a periodic examination, which may skip them. */
  work?(isAsked: boolean): Promise<readonly Finding[]> | undefined
  /** From one examination to the next, while nobody asks (default 5 s). */
  readonly everyMs?: number
}

const everyMsDefault = 5_000
const workEveryMs = 60_000

/** Examines the cluster from one node, again and again, so that it is known since when something has been wrong. */
export class HealthWatch {
  readonly #options: HealthWatchOptions
  readonly #ages = new FindingAges()
  #findings: readonly Finding[] = []
  #accepted: readonly AcceptedWeakness[] | undefined
  #work: readonly Finding[] = []
  #workDueMs = -Infinity
  readonly #timer: Timer
  readonly #logged: ReturnType<typeof stuckLog>

  constructor(options: HealthWatchOptions) {
    this.#options = options
    this.#logged = stuckLog(options.world)
    const { timers, logger } = options.world
    const failed = (error: unknown): void =>
      logger.log(
        'debug',
        'the periodic health check of the cluster failed; trying again at the next interval',
        { error },
      )
    this.#timer = every(timers, options.everyMs ?? everyMsDefault, () => this.examine(false).catch(failed))
  }

  /** As of the last examination, most serious first. */
  get findings(): readonly Finding[] {
    return this.#findings
  }

  /** An examination now. */
  async examine(isAsked = true): Promise<readonly Finding[]> {
    const { ask, accepted } = this.#options
    // It may need the quorum that an examination is to find missing.
    this.#accepted = (await accepted?.().catch(() => undefined)) ?? this.#accepted
    return this.judge(await ask(), isAsked)
  }

  /** The same of answers that somebody has just asked for. */
  judge(members: readonly MemberAnswer[], isAsked = true): readonly Finding[] {
    const { clock } = this.#options.world
    const findings = diagnose({ members, nowMs: clock.wallMs(), accepted: this.#accepted })
    if (clock.monotonicMs() >= this.#workDueMs) void this.#readWork(isAsked)
    this.#findings = this.#ages.add(bySeverity([...findings, ...this.#work]), clock.monotonicMs())
    return this.#findings
  }

  /** No examination waits for this, because it needs a quorum. */
  async #readWork(isAsked: boolean): Promise<void> {
    const { work, world } = this.#options
    const reading = detached(() => work?.(isAsked))
    if (reading !== undefined) this.#workDueMs = world.clock.monotonicMs() + workEveryMs
    this.#work =
      reading === undefined ? [] : this.#logged(await orUnchecked("the application's work", reading))
  }

  close(): void {
    this.#timer.cancel()
  }
}
