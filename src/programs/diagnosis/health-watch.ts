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
  /** Asks every member for its status. */
  ask(): Promise<readonly MemberAnswer[]>
  /** Reads the missing guarantees that applications have accepted on the default store. */
  accepted?(): Promise<readonly AcceptedWeakness[]>
  /** Finds the application's stuck work. `isAsked` is false for a periodic examination, which may skip this. */
  work?(isAsked: boolean): Promise<readonly Finding[]> | undefined
  /** The interval of periodic examinations. Default: 5 s. */
  readonly everyMs?: number
}

const everyMsDefault = 5_000
const workEveryMs = 60_000

/** Examines the cluster periodically from one node, so that each finding has an age. */
export class HealthWatch {
  readonly #options: HealthWatchOptions
  readonly #ages = new FindingAges()
  #findings: readonly Finding[] = []
  #accepted: readonly AcceptedWeakness[] | undefined
  #work: readonly Finding[] = []
  #workDueMs = -Infinity
  readonly #timer: Timer
  readonly #logStuck: ReturnType<typeof stuckLog>

  constructor(options: HealthWatchOptions) {
    this.#options = options
    this.#logStuck = stuckLog(options.world)
    const { timers, logger } = options.world
    const message = 'the periodic health check of the cluster failed; trying again at the next interval'
    const failed = (error: unknown): void => logger.log('debug', message, { error })
    this.#timer = every(timers, options.everyMs ?? everyMsDefault, () => this.examine(false).catch(failed))
  }

  /** The findings of the last examination, most serious first. */
  get findings(): readonly Finding[] {
    return this.#findings
  }

  async examine(isAsked = true): Promise<readonly Finding[]> {
    const { ask, accepted } = this.#options
    // This read may need the very quorum that is missing, so a failure keeps the last result.
    this.#accepted = (await accepted?.().catch(() => undefined)) ?? this.#accepted
    return this.judge(await ask(), isAsked)
  }

  /** Like {@link examine}, but on members' answers that the caller has already fetched. */
  judge(members: readonly MemberAnswer[], isAsked = true): readonly Finding[] {
    const { clock } = this.#options.world
    const findings = diagnose({ members, nowMs: clock.wallMs(), accepted: this.#accepted })
    if (clock.monotonicMs() >= this.#workDueMs) void this.#readWork(isAsked)
    this.#findings = this.#ages.add(bySeverity([...findings, ...this.#work]), clock.monotonicMs())
    return this.#findings
  }

  /** Refreshes the findings on stuck work. No examination waits for this, because it needs a quorum. */
  async #readWork(isAsked: boolean): Promise<void> {
    const { work, world } = this.#options
    const reading = detached(() => work?.(isAsked))
    if (reading !== undefined) this.#workDueMs = world.clock.monotonicMs() + workEveryMs
    this.#work =
      reading === undefined ? [] : this.#logStuck(await orUnchecked("the application's work", reading))
  }

  close(): void {
    this.#timer.cancel()
  }
}
