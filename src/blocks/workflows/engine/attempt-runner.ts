// Calls the user's code for one attempt of a step or compensation. It builds the context that the code gets, and asks
// a step to stop when it loses a race, or when its run is cancelled or times out. `Activity` decides about retries.
import {
  meterWait,
  waiterWeight,
  type WithWorkWait,
  type WorkWait,
  workWait,
} from '../../../core/admission/work-wait.ts'
import { sum } from '../../../core/base/sum.ts'
import {
  type StepLife,
  stepLife,
  stepOrigin,
  type WithStepLife,
  type WithStepOrigin,
} from '../../../core/block/step-origin.ts'
import { stuckAfterMs } from '../../../core/block/stuck-work.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import { traceOperation } from '../../../core/contracts/tracing.ts'
import { asAttempt } from '../../../core/retries/work-attempt.ts'
import { traceWorkflow } from '../commits/workflow-trace.ts'
import { textWithin } from '../model/bugs.ts'
import { jsonText } from '../model/json-text.ts'
import {
  deadlineOf,
  isCommit,
  isWorkflow,
  periodStartOf,
  placeOf,
  stepKeyOf,
  type StepRecord,
} from '../model/run-record.ts'
import { maxValueBytes, payloadBytesMax, valueIn } from '../model/values.ts'
import type { Activity } from './activity.ts'
import { Attempt } from './attempt.ts'
import type { Components } from './components.ts'
import { shareKeyOf } from './key-shares.ts'
import { countOverruns, shiftWorkOf } from './overruns.ts'
import { nameIfSlow } from './slow-step.ts'
import { originOf } from './step-tags.ts'
import type { RunningStep } from './workflow-context.ts'

type Deps = Pick<Components, 'journal' | 'definition' | 'scheduler' | 'task' | 'draws' | 'children' | 'pass'>

/** Stops a step at a checkpoint. A later call of `work()` resumes it. */
export const outOfTime = new AlthingError('closed', 'the call of work() has too little time left')

const lostRace =
  'it lost a race: the step was cancelled, because another member of workflow.race() finished first'
/** Only an attempt that runs this long watches the store for a cancellation. */
const cancelWatchAfterMs = 400
/** An aborted request may still take effect, and after its compensation. So it may finish, unless it is stuck. */
const cancelGraceMs = stuckAfterMs

export class AttemptRunner {
  readonly #deps: Deps
  readonly #running: Map<Attempt, StepRecord | undefined>
  readonly #abortsOnCancel: boolean
  /** The end of the task that already watches for a cancellation. */
  #watchingUntil: AbortSignal | undefined

  /** It lists each attempt in `running` while that runs. */
  constructor(deps: Deps, running: Map<Attempt, StepRecord | undefined>) {
    this.#deps = deps
    this.#running = running
    this.#abortsOnCancel = deps.definition.options.abortOnCancel ?? isWorkflow(deps.journal.record)
  }

  create({ step, options, isCompensation }: Activity): Attempt {
    const { journal } = this.#deps
    // The participants of a commit protocol refuse late calls, so nothing waits for an attempt to stop.
    const limits = isCommit(journal.record) ? { timeoutMs: options.timeoutMs } : options
    return new Attempt(journal.world, limits, () => nameIfSlow(journal, step, isCompensation))
  }

  async run<Result>(
    activity: Activity,
    attempt: Attempt,
    code: (context: RunningStep) => Result,
  ): Promise<Awaited<Result>> {
    const { journal, draws } = this.#deps
    const { step, work, options, isCompensation } = activity
    const { shifts } = journal.world
    const name = isCompensation ? 'althing.transactions.compensate' : 'althing.transactions.step'
    if (!isCompensation) {
      this.#stopOnCancel(activity, attempt)
      this.#stopAtDeadline(activity, attempt)
    }
    this.#running.set(attempt, isCompensation ? undefined : step)
    const context = this.#contextOf(activity, attempt)
    const meter = (attempt.meter = shifts?.measure(shiftWorkOf(journal.record, activity), activity.takenAtMs))
    const stopCounting = shifts && meter && countOverruns(shifts, this.#deps, activity, attempt, meter)
    try {
      return await traceOperation({ name, subject: step.name }, () => {
        traceWorkflow(journal.path)
        return attempt.run(() => asAttempt(context, () => code(context)))
      })
    } finally {
      if (options.isRepeatable && (attempt.stopping.fired || step.isLost))
        this.#keepLateOutcome(step, attempt)
      if (!attempt.hasStopped) draws.expectStepDraws()
      if (work.state === 'open') draws.storeCounts(step, work)
      this.#running.delete(attempt)
      stopCounting?.()
    }
  }

  /** Stops the attempt of a step that has lost a race. */
  stopLoser({ step, options }: Activity, attempt: Attempt): void {
    const { journal, scheduler } = this.#deps
    const isAwaited = options.isRepeatable && !isCommit(journal.record)
    // The abort signal runs the step's code, which must stay out of the function's turn.
    void scheduler.untilFunctionIdle().then(() => {
      const reason = new AlthingError('aborted', lostRace)
      if (isAwaited && step.undo !== undefined) attempt.askToStop(reason)
      else attempt.abandon(reason)
    })
  }

  #stopOnCancel({ step, options }: Activity, attempt: Attempt): void {
    if (!this.#abortsOnCancel) return
    const isDefault = this.#deps.definition.options.abortOnCancel === undefined
    if (isDefault && options.isRepeatable && step.undo !== undefined) attempt.delayCancelFor(cancelGraceMs)
    attempt.after('cancel', cancelWatchAfterMs, () => this.#watchForCancel())
  }

  #stopAtDeadline({ options }: Activity, attempt: Attempt): void {
    const { record, world } = this.#deps.journal
    const deadlineMs = deadlineOf(record)
    const leftMs = deadlineMs - world.clock.wallMs()
    if (leftMs >= options.timeoutMs) return
    attempt.after('deadline', Math.max(0, leftMs), () => {
      if (record.status.isFinal === true) return
      const reason = new AlthingError('timeout', 'the workflow timed out', { retryable: false })
      this.#deps.task.enforceDeadline(deadlineMs)
      if (options.isRepeatable && !isCommit(record)) attempt.askToStop(reason)
      else attempt.end(reason)
    })
  }

  /** The job that announces a cancellation waits for this task to end, so a running step must watch the store. */
  #watchForCancel(): void {
    const { journal, scheduler } = this.#deps
    const { runs } = journal.parts
    const check = async (): Promise<void> => {
      // A failed read must not fail the step. The next write still finds the cancellation.
      const cancel = await scheduler.track(runs.cancellation(journal.path).catch(() => {}))
      if (cancel && this.#running.size > 0) await this.#stopIfRollingBack(this.#running.keys())
    }
    if (this.#watchingUntil === scheduler.taskOver.signal) return
    this.#watchingUntil = scheduler.taskOver.signal
    runs.listen(journal.path, 'cancel', () => void check(), this.#watchingUntil)
  }

  /** Saves the run, which finds a cancellation. In a rollback, it then asks these attempts of steps to stop. */
  async #stopIfRollingBack(attempts: Iterable<Attempt>): Promise<void> {
    const { journal, scheduler, children } = this.#deps
    const { record } = journal
    await scheduler.save()
    if (record.status.state === 'running') return
    const reason = new AlthingError('aborted', `the workflow is rolling back: ${record.status.error}`)
    for (const attempt of attempts) if (this.#running.get(attempt)) attempt.cancel(reason)
    // A step may be slow to stop, and the children must not work on meanwhile.
    if (this.#abortsOnCancel) await Promise.all(record.steps.map((step) => children.cancel(step)))
  }

  #contextOf(
    activity: Activity,
    attempt: Attempt,
  ): RunningStep & WithStepOrigin & WithStepLife & WithWorkWait {
    const { record, lifecycle, job, dialect } = this.#deps.journal
    const { step, work } = activity
    return {
      key: stepKeyOf(record, step, activity.isCompensation),
      attempt: work.attempts,
      token: job.fence.token,
      progress: valueIn(work.progress),
      [stepOrigin]: () => originOf(record, step),
      [workWait]: () => this.#workWaitOf(activity, attempt),
      [stepLife]: () => this.#lifeOf(activity, attempt),
      heartbeat: (progress) => {
        if (attempt.isOver) return
        if (progress !== undefined) {
          const text = textWithin('progress', progress, maxValueBytes, dialect)
          lifecycle.noteStep(step, { progress: text }, work)
          attempt.meter?.report(text ?? '')
        }
        attempt.heartbeat(() => void this.#stopIfRollingBack([attempt]))
      },
      get signal() {
        return attempt.stopping.signal
      },
    }
  }

  #lifeOf(activity: Activity, attempt: Attempt): StepLife {
    return {
      timers: this.#deps.journal.world.timers,
      hearsCancel: this.#abortsOnCancel,
      touch() {
        attempt.meter?.replied()
        attempt.touch()
      },
      awaitReply: () => attempt.meter?.awaitReply(),
      awaitLock: () => attempt.meter?.block(),
      generated: () => attempt.meter?.generated(),
      retryInPlace: (signal) => void (activity.inPlace = { signal }),
      checkpoint: (isAtRest) => this.#checkpoint(activity, attempt, isAtRest),
    }
  }

  #checkpoint(activity: Activity, attempt: Attempt, isAtRest: boolean): void {
    const { journal, scheduler, task } = this.#deps
    if (attempt.isOver || scheduler.taskOver.fired !== undefined) return
    attempt.meter?.checkpoint()
    if (journal.lifecycle.noteProgress(activity.step, activity.work)) void scheduler.save()
    if (isAtRest && task.yieldIfOutOfTime(activity, true)) attempt.askToStop(outOfTime)
  }

  /** Lets a step wait for a resilience budget. Meanwhile its timeouts pause, and other runs may use its worker slot. */
  #workWaitOf(activity: Activity, attempt: Attempt): WorkWait {
    const { step, work, options } = activity
    const { journal, definition, task, pass } = this.#deps
    const { record } = journal
    return {
      key: shareKeyOf(record, true),
      takesTurns: record.dispatch.turn !== undefined && definition.options.perKey !== undefined,
      priority: record.dispatch.priority,
      place: { kind: 'workflow', ...placeOf(journal.path), step: step.index },
      mayHaveWaited: work.attempts > 1,
      sinceMs: periodStartOf(record),
      mayRequeue: isWorkflow(record) && options.attempts !== 1,
      hasTimeLeft: (isAtCheckpoint = false) =>
        journal.world.shifts?.admits({ ...shiftWorkOf(record, activity), hasBegun: !isAtCheckpoint }) !==
        false,
      async wasTerminated() {
        if (!(await pass.hasRunEnded())) return false
        const head = await journal.parts.runs.head(journal.path)
        return head === undefined || head.record.status.state === 'terminated'
      },
      begin(call, onDrain) {
        const texts = [record.input.text, ...record.steps.map(({ result }) => result)]
        const weight = waiterWeight(call, sum(texts.map((text) => text?.length ?? 0)))
        const resumeTimeouts = attempt.pauseTimeouts()
        const resumeMeter = meterWait(attempt.meter, call)
        const takeSlotBack = journal.job.slots?.lend(task, weight, () => task.yieldIfNeeded() && onDrain())
        return async (signal) => {
          await takeSlotBack?.(signal)
          resumeMeter?.()
          resumeTimeouts()
        }
      },
    }
  }

  /** Notes what the compensation needs to know of an attempt that has timed out or lost a race. */
  #keepLateOutcome(step: StepRecord, { hasStopped, returned }: Attempt): void {
    const { lifecycle, dialect } = this.#deps.journal
    if (!hasStopped) lifecycle.noteStep(step, { isAbandoned: true })
    if (returned === undefined || step.undo === undefined) return
    try {
      lifecycle.noteStep(step, { result: jsonText('its result', returned, payloadBytesMax, dialect) })
    } catch {
      // The compensation gets `undefined`, as after any failure.
    }
  }
}
