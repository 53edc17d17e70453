import { detached } from '../../core/base/async-context.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type {
  ClaimReply,
  JobChange,
  JobCommand,
  JobReply,
  JobStep,
  JobStepReply,
  JobStore,
  JobToAdd,
} from '../../core/contracts/job-store.ts'
import type { World } from '../../core/contracts/world.ts'
import { entriesOf } from './command-entries.ts'

/**
 * A worker, as the request batcher sees it. Just before each batch is sent, the worker can ask for new jobs
 * to replace those that the batch finishes.
 */
export interface Claimer {
  /**
   * Returns the worker's request for more jobs, to send with the next batch, if it wants any. `addsJobs` is
   * true if that batch may make jobs available.
   */
  nextClaim(addsJobs: boolean): JobCommand | undefined
  /** Receives the jobs that the queue has assigned to this worker. */
  claimed(reply: ClaimReply): void
  /** Receives the error of a failed request for jobs. */
  claimFailed(error: unknown): void
}

/** The result of a group of queue commands. Errors are thrown instead of returned. */
export type StepOutcome = Exclude<JobStepReply, { refused: 'error' }>

type Request =
  | { readonly kind: 'add'; readonly value: JobToAdd }
  | { readonly kind: 'change'; readonly value: JobChange }
  | { readonly kind: 'step'; readonly value: JobStep }

interface Caller {
  readonly request: Request
  resolve(answer: unknown): void
  reject(error: unknown): void
}

/** Callers that share one step. */
type Group = [Caller, ...Caller[]]

const maxCallers = 2_000
const maxChars = 512 * 1024

/**
 * Batches a process's writes to one queue, in order, with one request in flight. Completions, additions and
 * claims share a commit.
 */
export class JobBatcher {
  readonly claimers = new Set<Claimer>()
  readonly #jobs: JobStore
  readonly #world: Pick<World, 'timers'>
  readonly #queue: string
  readonly #waiting: Caller[] = []
  readonly #onSent: { readonly count: number; resolve(): void }[] = []
  #taken = 0
  #isBusy = false
  #isDue = false

  /** `queue` is a key segment. */
  constructor(jobs: JobStore, world: Pick<World, 'timers'>, queue: string) {
    this.#jobs = jobs
    this.#world = world
    this.#queue = queue
  }

  /** Adds a job and returns its id, or `undefined` if the id is in use. */
  add(value: JobToAdd): Promise<string | undefined> {
    return this.#ask({ kind: 'add', value })
  }

  /** Changes a job and returns its new version, or `undefined` if a precondition fails. */
  change(value: JobChange): Promise<number | undefined> {
    return this.#ask({ kind: 'change', value })
  }

  /** Sends a group of queue commands with the next batch, and returns their result. */
  run(value: JobStep): Promise<StepOutcome> {
    return this.#ask({ kind: 'step', value })
  }

  /** Resolves once the engine has answered all requests made so far, including those for new jobs. */
  async sent(): Promise<void> {
    if (!this.#isBusy) return
    await new Promise<void>((resolve) => {
      this.#onSent.push({ count: this.#taken + this.#waiting.length, resolve })
    })
  }

  /** Schedules a request if any worker wants to claim jobs. */
  schedule(): void {
    this.#isDue = true
    if (this.#isBusy) return
    this.#isBusy = true
    detached(() => this.#world.timers.immediate(() => void this.#flush()))
  }

  #ask<Answer>(request: Request): Promise<Answer> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ request, resolve, reject })
      this.schedule()
    })
  }

  async #flush(): Promise<void> {
    const groups = this.#takeGroups()
    this.#isDue = this.#waiting.length > 0
    await this.#send(groups, [...this.claimers])
    while ((this.#onSent[0]?.count ?? Infinity) <= this.#taken) this.#onSent.shift()?.resolve()
    this.#isBusy = false
    if (this.#isDue) this.schedule()
  }

  #takeGroups(): Group[] {
    const groups: Group[] = []
    const changed = new Set<string>()
    let count = 0
    let chars = 0
    for (const caller of this.#waiting) {
      const { kind, value } = caller.request
      chars += kind === 'step' ? charsOfStep(value) : charsOf(value)
      if (count === maxCallers || (count > 0 && chars > maxChars)) break
      count += 1
      const last = groups.at(-1)
      const isApart = kind === 'step' || (kind === 'change' && changed.has(value.id))
      if (!isApart && last?.[0].request.kind === kind) last.push(caller)
      else {
        groups.push([caller])
        changed.clear()
      }
      if (kind === 'change') changed.add(value.id)
    }
    this.#waiting.splice(0, count)
    this.#taken += count
    return groups
  }

  /** Never rejects. Where a refusal may be the fault of one caller, each tries alone. */
  async #send(groups: readonly Group[], claimers: readonly Claimer[]): Promise<void> {
    const steps = groups.map((group) => this.#stepOf(group))
    const addsJobs = steps.some(({ commands }) => commands.some(({ type }) => type === 'add'))
    const claiming: Claimer[] = []
    for (const claimer of claimers) {
      const claim = claimer.nextClaim(addsJobs)
      if (claim === undefined) continue
      claiming.push(claimer)
      steps.push({ commands: [claim] })
    }
    if (steps.length === 0) return
    const replies = await this.#jobs
      .run(steps)
      .catch((error: Error) => steps.map((): JobStepReply => ({ refused: 'error', error })))
    const mayBeShared = steps.length > 1 && replies.every(({ refused }) => refused === 'error')
    for (const [i, group] of groups.entries()) {
      const reply = replies[i] as JobStepReply
      if (reply.refused !== 'error') answer(group, reply)
      else if (isRefusal(reply.error) && (mayBeShared || group.length > 1))
        for (const caller of group) await this.#send([[caller]], [])
      else for (const caller of group) caller.reject(reply.error)
    }
    this.#answerClaims(claiming, replies.slice(groups.length))
  }

  #answerClaims(claiming: readonly Claimer[], replies: readonly JobStepReply[]): void {
    // Workers of one process take turns at claiming first.
    if (claiming[0] !== undefined && this.claimers.delete(claiming[0])) this.claimers.add(claiming[0])
    for (const [i, reply] of replies.entries()) {
      if (reply.refused === 'error') claiming[i]?.claimFailed(reply.error)
      else if (reply.refused === undefined) claiming[i]?.claimed(reply.replies[0] as ClaimReply)
    }
  }

  #stepOf(group: Group): JobStep {
    const { kind, value } = group[0].request
    if (kind === 'step') return value
    const queue = this.#queue
    const values = group.map(({ request }) => request.value)
    return {
      commands: [
        kind === 'add'
          ? { queue, type: kind, jobs: values as JobToAdd[] }
          : { queue, type: kind, changes: values as JobChange[] },
      ],
    }
  }
}

function answer(group: Group, outcome: StepOutcome): void {
  if (group[0].request.kind === 'step' || outcome.refused !== undefined) return group[0].resolve(outcome)
  const reply = outcome.replies[0] as Extract<JobReply, { type: 'add' | 'change' }>
  const answers = reply.type === 'add' ? reply.ids : reply.versions
  for (let i = 0; i < group.length; i++) group[i]?.resolve(answers[i])
}

function isRefusal(error: unknown): boolean {
  return isAlthingError(error) && error.outcome === 'none' && !error.retryable
}

function charsOf({ body = '', note = '', event = '' }: JobToAdd | JobChange): number {
  return body.length + note.length + event.length
}

function charsOfStep({ commands, txn }: JobStep): number {
  let chars = 0
  for (const command of commands) for (const entry of entriesOf(command)) chars += charsOf(entry)
  for (const operation of txn?.then ?? []) if (operation.op === 'put') chars += operation.value.length
  return chars
}
