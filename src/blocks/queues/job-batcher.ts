// Batches a process's writes to one queue, in order, with one request in flight. A request is a list of steps, and a
// step is a group of job store commands. So completions, additions and claims share one round trip and commit.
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
import { entriesOf } from './job-store-calls.ts'

/** A worker, as the batcher sees it. Just before each request, it may ask for jobs to replace those that end in it. */
export interface Claimer {
  /** Returns the worker's claim for the next request, if it wants jobs. `addsJobs`: that request also adds some. */
  nextClaim(addsJobs: boolean): JobCommand | undefined
  /** Receives the jobs that the queue has assigned to this worker. */
  claimed(reply: ClaimReply): void
  /** Receives the error of a failed claim. */
  claimFailed(error: unknown): void
}

/** The result of a step. Errors are thrown instead of returned. */
export type StepOutcome = Exclude<JobStepReply, { refused: 'error' }>

type Call =
  | { readonly kind: 'add'; readonly value: JobToAdd }
  | { readonly kind: 'change'; readonly value: JobChange }
  | { readonly kind: 'step'; readonly value: JobStep }

interface Caller {
  readonly request: Call
  resolve(answer: unknown): void
  reject(error: unknown): void
}

/** Neighboring callers that share one step: several adds, several changes, or one caller's own step. */
type Group = [Caller, ...Caller[]]

const maxCallsPerRequest = 2_000
const maxCharsPerRequest = 512 * 1024

export class JobBatcher {
  readonly claimers = new Set<Claimer>()
  readonly #jobs: JobStore
  readonly #world: Pick<World, 'timers'>
  readonly #queue: string
  readonly #waiting: Caller[] = []
  /** The callers of `sent`. Each waits until `#sentCalls` reaches its `count`. */
  readonly #sentWaiters: { readonly count: number; resolve(): void }[] = []
  /** The jobs of `addAndClaim` by id, and whether a claim has returned them. */
  readonly #isClaimed = new Map<string, boolean>()
  #sentCalls = 0
  /** True while a request is scheduled or in flight. */
  #isBusy = false
  #needsFlush = false

  /** `queue` is the queue's name, escaped as in store keys. */
  constructor(jobs: JobStore, world: Pick<World, 'timers'>, queue: string) {
    this.#jobs = jobs
    this.#world = world
    this.#queue = queue
  }

  /** Adds a job and returns its id, or `undefined` if the id is in use. */
  add(value: JobToAdd): Promise<string | undefined> {
    return this.#enqueue({ kind: 'add', value })
  }

  /** Adds a job, and returns whether the same request has given it to a worker of this process. */
  async addAndClaim(value: JobToAdd & { readonly id: string }): Promise<boolean> {
    this.#isClaimed.set(value.id, false)
    try {
      await this.add(value)
      return this.#isClaimed.get(value.id) === true
    } finally {
      this.#isClaimed.delete(value.id)
    }
  }

  /** Changes a job and returns its new version, or `undefined` if a precondition fails. */
  change(value: JobChange): Promise<number | undefined> {
    return this.#enqueue({ kind: 'change', value })
  }

  /** Sends a step with the next request, and returns its result. */
  run(value: JobStep): Promise<StepOutcome> {
    return this.#enqueue({ kind: 'step', value })
  }

  /** Resolves once the engine has answered all calls made so far, and the claims that went with them. */
  async sent(): Promise<void> {
    if (!this.#isBusy) return
    await new Promise<void>((resolve) => {
      this.#sentWaiters.push({ count: this.#sentCalls + this.#waiting.length, resolve })
    })
  }

  /** Sends a request in the next turn of the event loop, if a call waits or a worker wants to claim jobs. */
  schedule(): void {
    this.#needsFlush = true
    if (this.#isBusy) return
    this.#isBusy = true
    detached(() => this.#world.timers.immediate(() => void this.#flush()))
  }

  #enqueue<Answer>(request: Call): Promise<Answer> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ request, resolve, reject })
      this.schedule()
    })
  }

  async #flush(): Promise<void> {
    const groups = this.#takeGroups()
    this.#needsFlush = this.#waiting.length > 0
    await this.#send(groups, [...this.claimers])
    const waiters = this.#sentWaiters
    while (waiters[0] !== undefined && waiters[0].count <= this.#sentCalls) waiters.shift()?.resolve()
    this.#isBusy = false
    if (this.#needsFlush) this.schedule()
  }

  /** Removes as many waiting calls as fit into one request, and groups neighbors of the same kind. */
  #takeGroups(): Group[] {
    const groups: Group[] = []
    const changedIds = new Set<string>()
    let count = 0
    let chars = 0
    for (const caller of this.#waiting) {
      const { kind, value } = caller.request
      chars += kind === 'step' ? charsOfStep(value) : charsOf(value)
      const isFull = count === maxCallsPerRequest || (count > 0 && chars > maxCharsPerRequest)
      if (isFull) break
      count += 1
      const last = groups.at(-1)
      // One command may change each job only once.
      const needsNewGroup = kind === 'step' || (kind === 'change' && changedIds.has(value.id))
      if (!needsNewGroup && last?.[0].request.kind === kind) last.push(caller)
      else {
        groups.push([caller])
        changedIds.clear()
      }
      if (kind === 'change') changedIds.add(value.id)
    }
    this.#waiting.splice(0, count)
    this.#sentCalls += count
    return groups
  }

  /** Sends one request and answers its callers. If one caller may be to blame for a rejection, each retries alone. */
  async #send(groups: readonly Group[], claimers: readonly Claimer[]): Promise<void> {
    // The request has one step for each group, followed by one for each claim.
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
    const haveAllFailed = steps.length > 1 && replies.every(({ refused }) => refused === 'error')
    for (const [i, group] of groups.entries()) {
      const reply = replies[i] as JobStepReply
      // An invalid call fails its whole step, or even the whole request.
      const mayBeOthersFault = haveAllFailed || group.length > 1
      if (reply.refused !== 'error') answer(group, reply)
      else if (mayBeOthersFault && isPermanentRejection(reply.error))
        for (const caller of group) await this.#send([[caller]], [])
      else for (const caller of group) caller.reject(reply.error)
    }
    this.#answerClaims(claiming, replies.slice(groups.length))
  }

  #answerClaims(claiming: readonly Claimer[], replies: readonly JobStepReply[]): void {
    // Workers of one process take turns at claiming first.
    const [first] = claiming
    if (first !== undefined && this.claimers.size > 1 && this.claimers.delete(first)) this.claimers.add(first)
    for (const [i, reply] of replies.entries()) {
      if (reply.refused === 'error') claiming[i]?.claimFailed(reply.error)
      if (reply.refused !== undefined) continue
      const claim = reply.replies[0] as ClaimReply
      if (this.#isClaimed.size > 0)
        for (const { id } of claim.jobs) if (this.#isClaimed.has(id)) this.#isClaimed.set(id, true)
      claiming[i]?.claimed(claim)
    }
  }

  #stepOf(group: Group): JobStep {
    const { kind, value } = group[0].request
    if (kind === 'step') return value
    const queue = this.#queue
    const values = group.map(({ request }) => request.value)
    if (kind === 'add') return { commands: [{ queue, type: kind, jobs: values as JobToAdd[] }] }
    return { commands: [{ queue, type: kind, changes: values as JobChange[] }] }
  }
}

/** Resolves each caller with its part of the outcome. Only a caller's own step can be refused without an error. */
function answer(group: Group, outcome: StepOutcome): void {
  if (group[0].request.kind === 'step' || outcome.refused !== undefined) return group[0].resolve(outcome)
  const reply = outcome.replies[0] as Extract<JobReply, { type: 'add' | 'change' }>
  const answers = reply.type === 'add' ? reply.ids : reply.versions
  for (let i = 0; i < group.length; i++) group[i]?.resolve(answers[i])
}

function isPermanentRejection(error: unknown): boolean {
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
