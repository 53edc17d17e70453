import { stackOf } from '../../../core/base/error-text.ts'
import { failureText } from '../../../core/base/failure-text.ts'
import { logUserError } from '../../../core/contracts/log-user-error.ts'
import type { World } from '../../../core/contracts/world.ts'
import { Branches } from './branches.ts'
import type { Journal } from './journal.ts'
import { MailWaits } from './mail-waits.ts'
import { mayBeCancelled, placeOf, type SagaRecord, type StepRecord } from './saga-record.ts'

const errorCharsMax = 300
const stackCharsMax = 2_000

/** What the parts of one run of a saga's function share. */
export class Pass {
  readonly world: World
  readonly journal: Journal
  readonly record: SagaRecord
  readonly branches: Branches
  readonly mail: MailWaits
  /** It only replays, and starts nothing. */
  isDry = false

  constructor(journal: Journal) {
    this.world = journal.parts.world
    this.journal = journal
    this.record = journal.record
    this.branches = new Branches(this.world, {
      save: () => journal.save(),
      takeMail: () => this.mail.take(),
      onBusy: () => this.mail.watch(),
    })
    this.mail = new MailWaits(journal, this.branches)
  }

  get deadlineMs(): number {
    return mayBeCancelled(this.record) ? (this.record.deadlineMs ?? Infinity) : Infinity
  }

  /** The job was delivered before, and that pass has stored nothing. Its first steps may have run all the same. */
  get mayHaveBegun(): boolean {
    return this.journal.job.attempt > 1 && this.journal.isUntouched
  }

  get isSuspended(): boolean {
    return this.record.bug !== undefined && this.record.state === 'running'
  }

  /** Whether another step may start. */
  goesOn(): boolean {
    if (this.world.clock.wallMs() >= this.deadlineMs) this.journal.turnBack('its time was up')
    const { state, parked, bug } = this.record
    return state === 'running' && (parked ?? bug) === undefined && !this.isDry && !this.branches.over.fired
  }

  /** Changes a step. The next write stores it. */
  change(step: StepRecord, fields: Partial<StepRecord> = {}): void {
    Object.assign(this.journal.history.touch(step), fields)
  }

  settle(step: StepRecord, state: 'done' | 'failed', fields?: Partial<StepRecord>): void {
    this.change(step, { ...fields, state, endMs: this.world.clock.wallMs() })
    this.branches.hasNews = true
  }

  failureOf(error: unknown): { readonly error: string; readonly stack: string | undefined } {
    return {
      error: failureText(error).slice(0, errorCharsMax),
      stack: stackOf(error, this.world)?.slice(0, stackCharsMax),
    }
  }

  log(level: 'warn' | 'error', message: string, error: unknown, place: object = {}): void {
    const { name: saga, id } = placeOf(this.journal.path)
    if (!this.isDry) logUserError(this.world, level, message, error, { saga, id, ...place })
  }
}
