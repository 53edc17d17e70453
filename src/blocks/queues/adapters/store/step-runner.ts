import { defaultTimeoutMs, type Settle, withDeadline } from '../../../../cluster/store/deadline.ts'
import { type AlthingError, asAlthingError, refusal, withOutcome } from '../../../../core/contracts/errors.ts'
import type { JobStep, JobStepReply } from '../../../../core/contracts/job-store.ts'
import type { CallOptions } from '../../../../core/contracts/store.ts'
import type { World } from '../../../../core/contracts/world.ts'
import type { Backend, Effects, KeyView } from './backend.ts'
import { CommitPlan, type Progress } from './commit-plan.ts'
import { SteadyClock } from './steady-clock.ts'

interface Call {
  readonly steps: readonly JobStep[]
  readonly settle: Settle<readonly JobStepReply[]>
  readonly endMs: number
  progress: Progress
  /** Some of it is committed. */
  hasWritten: boolean
}

interface Round extends Effects {
  readonly plan: CommitPlan
  readonly reached: ReadonlyMap<Call, Progress>
}

/** A single step can be the cause of these. */
const stepErrors = [
  'no-space',
  'too-large',
  'lease-not-found',
  'invalid-argument',
  'permission-denied',
  'corrupt',
]

/** Commits the steps of all callers in order, one transaction at a time. Calls that arrive meanwhile share the next. */
export class StepRunner {
  readonly clock: SteadyClock
  readonly #world: World
  readonly #backend: Backend
  readonly #calls = new Set<Call>()
  /** The calls of the last evaluation, and how many steps it took. */
  #inFlight = new Map<Call, Progress>()
  #plan: CommitPlan | undefined
  /** Halved after a refusal, until the step that causes it is alone. */
  #stepsMax = Infinity
  #isRunning = false

  constructor(world: World, backend: Backend) {
    this.clock = new SteadyClock(world.clock)
    this.#world = world
    this.#backend = backend
  }

  run(steps: readonly JobStep[], options: CallOptions = {}): Promise<readonly JobStepReply[]> {
    const { timeoutMs = defaultTimeoutMs } = options
    const endMs = this.#world.clock.monotonicMs() + timeoutMs
    let call: Call
    const outcome = (): 'unknown' | 'none' =>
      call.hasWritten || this.#inFlight.has(call) ? 'unknown' : 'none'
    const abandoned = (): void => void this.#calls.delete(call)
    return withDeadline(this.#world, options, { timeoutMs, outcome, abandoned }, (settle) => {
      call = { steps, settle, endMs, progress: { steps: [], commands: [], jobs: [] }, hasWritten: false }
      this.#calls.add(call)
      if (!this.#isRunning) void this.#drain()
    })
  }

  async #drain(): Promise<void> {
    this.#isRunning = true
    while (this.#calls.size > 0) {
      const calls = [...this.#calls]
      const timeoutMs = Math.max(1, (calls.at(-1) as Call).endMs - this.#world.clock.monotonicMs())
      try {
        const { result, revision } = await this.#backend.commit((view) => this.#evaluate(view, calls), {
          timeoutMs,
        })
        result.plan.committed(revision)
        for (const [call, progress] of result.reached) {
          call.hasWritten ||= result.then.length > 0
          this.#advance(call, progress)
        }
        this.#stepsMax *= 2
      } catch (error) {
        this.#failed(asAlthingError(error), calls)
      }
      this.#inFlight = new Map()
      this.#plan = undefined
    }
    this.#stepsMax = Infinity
    this.#isRunning = false
  }

  #evaluate(view: KeyView, calls: readonly Call[]): Round {
    const isLeading = calls.some(({ steps }) => steps.some(hasClaim))
    const plan = new CommitPlan(view, this.clock.reader(isLeading), this.#backend.limits, this.#stepsMax)
    const reached = new Map<Call, Progress>()
    this.#plan = plan
    this.#inFlight = reached
    try {
      for (const call of calls) {
        if (!this.#calls.has(call)) continue
        const { steps, commands, jobs } = call.progress
        const progress = { steps: [...steps], commands: [...commands], jobs: [...jobs] }
        reached.set(call, progress)
        if (!plan.take(call.steps, progress)) break
      }
      return { ...plan.effects(), plan, reached }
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

  #failed(error: AlthingError, calls: readonly Call[]): void {
    const stepCount = this.#plan?.stepCount ?? 0
    const [first] = this.#inFlight.keys()
    if (first === undefined || error.outcome === 'unknown' || !stepErrors.includes(error.code)) {
      for (const call of first === undefined ? calls : this.#inFlight.keys()) {
        this.#calls.delete(call)
        call.settle.reject(withOutcome(error, call.hasWritten ? 'unknown' : (error.outcome ?? 'none')))
      }
    } else if (stepCount > 1) this.#stepsMax = Math.floor(stepCount / 2)
    else {
      const { steps, commands, jobs } = first.progress
      const outcome = first.hasWritten && commands.length + jobs.length > 0 ? 'unknown' : 'none'
      const reply = { refused: 'error', error: withOutcome(error, outcome) } as const
      this.#advance(first, { steps: [...steps, reply], commands: [], jobs: [] })
    }
  }
}

function hasClaim({ commands }: JobStep): boolean {
  return commands.some(({ type }) => type === 'claim')
}
