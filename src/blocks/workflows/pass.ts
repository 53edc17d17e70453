import { stackOf } from '../../core/base/error-text.ts'
import { failureText } from '../../core/base/failure-text.ts'
import { keeps } from '../../core/contracts/compatibility.ts'
import { logUserError } from '../../core/contracts/log-user-error.ts'
import type { World } from '../../core/contracts/world.ts'
import type { Attempt } from './attempt.ts'
import { Branches } from './branches.ts'
import { Draws } from './draws.ts'
import type { Journal } from './journal.ts'
import { MailWaits } from './mail-waits.ts'
import {
  isCommit,
  mayBeCancelled,
  placeOf,
  sagaKeeps,
  type SagaRecord,
  type StepRecord,
} from './saga-record.ts'

const errorCharsMax = 300
const stackCharsMax = 2_000

/** What the parts of one run of a saga's function share. */
export class Pass {
  readonly world: World
  readonly journal: Journal
  readonly record: SagaRecord
  readonly branches: Branches
  readonly mail: MailWaits
  readonly draws: Draws
  /** It only replays, and starts nothing. */
  isDry = false
  /** The worker is draining, and has left a step to another. */
  hasYielded = false
  /** The user's functions that are running. */
  readonly attempts = new Map<Attempt, StepRecord>()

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
    this.draws = new Draws(journal.history, this.branches)
  }

  get deadlineMs(): number {
    return mayBeCancelled(this.record) ? (this.record.deadlineMs ?? Infinity) : Infinity
  }

  /** The job was delivered before, and that pass has stored nothing. Its first steps may have run all the same. */
  get mayHaveBegun(): boolean {
    return !this.isDry && this.journal.job.attempt > 1 && this.journal.isUntouched
  }

  get isSuspended(): boolean {
    return this.record.bug !== undefined && this.record.state === 'running'
  }

  /** A drain stops between steps, unless a caller in this process, or a prepared participant, would be left waiting. */
  get mustYield(): boolean {
    const { record } = this
    const { parts, path } = this.journal
    if (parts.jobs.isDraining?.(record.queue) !== true || keeps(this.world, 'saga-drain')) return false
    return !isCommit(record) && !parts.awaited.has(path) && parts.store.capabilities.durability !== 'memory'
  }

  /** Whether a limit of Althing parks the saga. Before version 0.3 it failed the step. */
  get parksAtLimits(): boolean {
    return this.record.isFinal === true || !sagaKeeps(this.record, 'saga-limits')
  }

  timeOut(): void {
    this.journal.turnBack('its time was up')
  }

  /** Stops at a step that has hit a limit of Althing, or has misused it. */
  refuse(step: StepRecord, error: unknown): void {
    this.change(step, this.failureOf(error))
    if (!this.parksAtLimits || this.record.state !== 'running') return this.settle(step, 'failed')
    this.record.parked ??= `${step.name}: ${step.error}`
    this.log('error', 'a workflow is parked; fix the cause, then retry, skip or cancel it', error, {
      step: step.name,
    })
  }

  /** Whether another step may start. */
  goesOn(): boolean {
    if (this.world.clock.wallMs() >= this.deadlineMs) this.timeOut()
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
