// Runs job store calls on the queue model, and commits their steps in order, one transaction at a time. Calls that
// arrive meanwhile share the next transaction. A large call may span several. A call with a stamp (its caller's id
// and sequence number) leaves a receipt of its progress in the store, from which a repeat of the call continues.
import { type Settle, withDeadline } from '../../../../cluster/store/deadline.ts'
import { writtenAt } from '../../../../core/block/key-operations.ts'
import { type AlthingError, asAlthingError, refusal, withOutcome } from '../../../../core/contracts/errors.ts'
import type { JobStep, JobStepReply } from '../../../../core/contracts/job-store.ts'
import type { CallOptions, Compare, Operation } from '../../../../core/contracts/store.ts'
import type { ReadTime } from '../../model/queue-state.ts'
import type { Backend, Effects, KeyView, JobWorld } from './backend.ts'
import type { CheckedStep } from './checked-step.ts'
import { CommitPlan, type LastCommit, type Progress } from './commit-plan.ts'
import { deferredWrites } from './deferred-writes.ts'
import { encodeReceipt, progressIn, receiptsPrefix, type Stamp } from './receipts.ts'
import { type QueueClock, SteadyClock } from './steady-clock.ts'

interface Call {
  readonly steps: readonly CheckedStep[]
  readonly stamp: Stamp | undefined
  readonly settle: Settle<readonly JobStepReply[]>
  readonly endMs: number
  progress: Progress
  /** True once a part of the call is committed. */
  hasWritten: boolean
  /** `progress` includes all that the caller's receipt had at this revision. */
  revision: number
}

/** One evaluation: its transaction, and the progress that each call will have made once that commits. */
interface Round extends Effects {
  readonly plan?: CommitPlan
  readonly reached: ReadonlyMap<Call, Progress>
}

const maxCalls = 10_000
/** The time limit of a call without a timeout, which may need many commits. Each commit has the store's own limit. */
const maxCallMs = 60_000

/** The errors that a single step can cause. */
const stepErrors = [
  'no-space',
  'too-large',
  'lease-not-found',
  'invalid-argument',
  'permission-denied',
  'corrupt',
]

export class StepRunner {
  readonly clock: QueueClock
  readonly #world: JobWorld
  readonly #backend: Backend
  readonly #isEngine: boolean
  readonly #calls = new Set<Call>()
  /** The calls of the last evaluation, and its plan. */
  #inFlight = new Map<Call, Progress>()
  #plan: CommitPlan | undefined
  /** The records that the last commit has decoded, which spare the next one that work. */
  #last: LastCommit | undefined
  /** The most steps in a transaction. It is halved after a rejection, until the step that causes it is alone. */
  #maxSteps = Infinity
  #isRunning = false

  /** Pass `engineClock` if this runs inside the engine, whose clock is the one that counts. */
  constructor(world: JobWorld, backend: Backend, engineClock?: QueueClock) {
    this.#isEngine = engineClock !== undefined
    this.clock = engineClock ?? new SteadyClock(world.clock)
    this.#world = world
    this.#backend = backend
  }

  run(
    steps: readonly CheckedStep[],
    options: CallOptions = {},
    stamp?: Stamp,
  ): Promise<readonly JobStepReply[]> {
    if (this.#calls.size >= maxCalls)
      return Promise.reject(refusal('overloaded', `${maxCalls} queue calls are already waiting; retry later`))
    const { timeoutMs = maxCallMs } = options
    const endMs = this.#world.clock.monotonicMs() + (options.timeoutMs ?? Infinity)
    let call: Call
    const outcome = (): 'unknown' | 'none' =>
      call.hasWritten || this.#inFlight.has(call) ? 'unknown' : 'none'
    const abandoned = (): void => void this.#calls.delete(call)
    return withDeadline(this.#world, options, { timeoutMs, outcome, abandoned }, (settle) => {
      const progress = { steps: [], commands: [], jobs: [] }
      call = { steps, stamp, settle, revision: 0, endMs, progress, hasWritten: false }
      this.#calls.add(call)
      if (!this.#isRunning) void this.#drain()
    })
  }

  /** Commits one transaction after another, until no call is left. */
  async #drain(): Promise<void> {
    this.#isRunning = true
    while (this.#calls.size > 0) {
      const calls = [...this.#calls]
      const endMs = calls.reduce((latest, call) => Math.max(latest, call.endMs), -Infinity)
      const timeoutMs = endMs === Infinity ? undefined : Math.max(1, endMs - this.#world.clock.monotonicMs())
      try {
        const evaluate = (view: KeyView): Round => this.#evaluate(view, calls)
        const { result, revision } = await this.#backend.commit(evaluate, { timeoutMs })
        const last = result.plan?.committed(revision)
        const { defersIn } = result
        // Only the engine may reuse records: an external server can lose writes, and then repeats their revisions.
        this.#last = this.#isEngine && defersIn === undefined ? last : undefined
        // Commits the writes that an oversized transaction deferred. If this fails, the next call does it.
        if (defersIn !== undefined)
          await this.#backend.commit((view) => deferredWrites(view, defersIn), { timeoutMs }).catch(() => {})
        for (const [call, progress] of result.reached) {
          call.hasWritten ||= result.then.length > 0
          call.revision = Math.max(call.revision, revision)
          this.#advance(call, progress)
        }
        this.#maxSteps *= 2
      } catch (error) {
        this.#failed(asAlthingError(error), calls)
      }
      this.#inFlight = new Map()
      this.#plan = undefined
    }
    this.#maxSteps = Infinity
    this.#isRunning = false
  }

  /** Runs as many calls on the model as fit into one transaction. The backend repeats this after a conflict. */
  #evaluate(view: KeyView, calls: readonly Call[]): Round {
    const isLeading = this.#isEngine || calls.some(({ steps }) => steps.some(hasClaim))
    const readTime = this.clock.reader({ isLeading })
    const plan = new CommitPlan(view, readTime, this.#backend.limits, this.#maxSteps, this.#last)
    const callers = new Set<string>()
    const reached = new Map<Call, Progress>()
    this.#plan = plan
    this.#inFlight = reached
    try {
      for (const call of calls) {
        if (!this.#calls.has(call)) continue
        // Two attempts of one call share no commit, because the second must find the receipt of the first.
        if (call.stamp !== undefined && callers.has(call.stamp.caller)) break
        if (call.stamp !== undefined) callers.add(call.stamp.caller)
        resume(call, view, readTime)
        const { steps, commands, jobs } = call.progress
        const progress = { steps: [...steps], commands: [...commands], jobs: [...jobs] }
        reached.set(call, progress)
        if (!plan.take(call.steps, progress)) break
      }
      // If an earlier commit has left deferred writes, this round commits only those.
      const { unfinished } = plan
      if (unfinished !== undefined) {
        reached.clear()
        return { ...deferredWrites(view, unfinished), reached }
      }
      return { ...withReceipts(plan.effects(), reached, view), plan, reached }
    } catch (cause) {
      throw refusal('corrupt', `the queue's keys cannot be read: ${String(cause)}`)
    }
  }

  #advance(call: Call, progress: Progress): void {
    call.progress = progress
    if (progress.steps.length < call.steps.length) return
    this.#calls.delete(call)
    call.settle.resolve(progress.steps)
  }

  /** Handles a failed commit. If one step may be to blame, it narrows the search, and then fails only that step. */
  #failed(error: AlthingError, calls: readonly Call[]): void {
    const stepCount = this.#plan?.stepCount ?? 0
    const firstUnfinished = [...this.#inFlight.keys()].find(
      ({ progress, steps }) => progress.steps.length < steps.length,
    )
    const mayBeOneStep = error.outcome !== 'unknown' && stepErrors.includes(error.code)
    if (firstUnfinished === undefined || !mayBeOneStep) {
      // Fail the calls in the transaction, or all if none got that far.
      for (const call of firstUnfinished === undefined ? calls : this.#inFlight.keys()) {
        this.#calls.delete(call)
        call.settle.reject(withOutcome(error, call.hasWritten ? 'unknown' : (error.outcome ?? 'none')))
      }
    } else if (stepCount > 1) this.#maxSteps = Math.floor(stepCount / 2)
    else {
      const { steps, commands, jobs } = firstUnfinished.progress
      const outcome = firstUnfinished.hasWritten && commands.length + jobs.length > 0 ? 'unknown' : 'none'
      const reply = { refused: 'error', error: withOutcome(error, outcome) } as const
      this.#advance(firstUnfinished, { steps: [...steps, reply], commands: [], jobs: [] })
    }
  }
}

/** Continues from the receipt that another attempt of the call has left. */
function resume(call: Call, view: KeyView, readTime: ReadTime): void {
  const { stamp, steps } = call
  const receipt = stamp && view.get(receiptsPrefix + stamp.caller)
  if (stamp === undefined || receipt === undefined || receipt.modRevision <= call.revision) return
  const progress = progressIn(receipt, { stamp, steps }, view, readTime)
  call.revision = receipt.modRevision
  call.progress = progress ?? call.progress
  call.hasWritten ||= progress !== undefined
}

/** Adds a receipt for each stamped call. If nothing else is written, only repeats get one. */
function withReceipts(effects: Effects, reached: Round['reached'], view: KeyView): Effects {
  const compare: Compare[] = []
  const then: Operation[] = []
  for (const [{ stamp, steps, progress: before }, progress] of reached) {
    if (stamp === undefined || before.steps.length >= steps.length) continue
    if (effects.then.length === 0 && !stamp.isRepeat) continue
    const key = receiptsPrefix + stamp.caller
    compare.push(writtenAt(key, view.get(key)?.modRevision ?? 0))
    then.push({ op: 'put', key, value: encodeReceipt(stamp, progress) })
  }
  if (then.length === 0) return effects
  return { ...effects, compare: effects.compare.concat(compare), then: effects.then.concat(then) }
}

function hasClaim({ commands }: JobStep): boolean {
  return commands.some(({ type }) => type === 'claim')
}
