// Plans one store transaction. It runs job store steps on the queue model (`../../model`) and collects their writes,
// until the transaction is full. A step that is not atomic may continue in the next transaction.
// Every change of a queue writes its `head` key, so a condition on that key detects all concurrent changes. A queue's
// `draft` holds its uncommitted writes. An active job's fence is a key that exists while its delivery lasts.
import { prefixRange } from '../../../../core/base/bytes.ts'
import { isPresent, writtenAt } from '../../../../core/block/key-operations.ts'
import type {
  JobCommand,
  JobReply,
  JobStep,
  JobStepReply,
  JobToAdd,
} from '../../../../core/contracts/job-store.ts'
import type { Compare, KeyRange, Operation } from '../../../../core/contracts/store.ts'
import { isInRange, rangeEnd } from '../../../../core/model/key-space.ts'
import { evaluateCompares } from '../../../../core/model/txn.ts'
import { add, change, configure, drop, expectedJob, mayAdd, trim } from '../../model/changes.ts'
import { claim } from '../../model/claim.ts'
import type { OrderedMap } from '../../model/draft.ts'
import { modelKinds, prefixOf } from '../../model/layout.ts'
import type { Room } from '../../model/line.ts'
import { type Carried, QueueState, type ReadTime } from '../../model/queue-state.ts'
import { type CommitLimits, type Effects, type KeyView, mapOf } from './backend.ts'
import type { CheckedStep } from './checked-step.ts'
import { deferring } from './deferred-writes.ts'

/** A call's progress: the replies to its finished steps, the next step's commands, and the next command's jobs. */
export interface Progress {
  readonly steps: JobStepReply[]
  readonly commands: JobReply[]
  readonly jobs: (string | number | undefined)[]
}

/** The decoded records of the last commit, by queue, which the next plan may reuse. */
export interface LastCommit {
  readonly revision: number
  readonly queues: Map<string, Carried | undefined>
}

/** The most keys that one job's change writes. */
const maxJobWrites = 16
const marginWrites = 4
/** Larger commits would hold up the event loop. Only an atomic step makes one. */
const maxUsual: Room = { writes: 4_096, chars: 1024 * 1024 }
/** The reply to a claim once the call has claimed so much that more would not fit into a network frame. */
const claimLater = { type: 'claim', jobs: [], retryAfterMs: 0, isRated: false } as const

export class CommitPlan {
  /** The number of steps that this plan has begun or continued. */
  stepCount = 0
  readonly #view: KeyView
  readonly #map: OrderedMap
  readonly #readTime: ReadTime
  readonly #maxSteps: number
  readonly #last: LastCommit | undefined
  readonly #maxOperations: number
  /** The size of an empty transaction. `#room` is how much of that is left. */
  readonly #size: Room
  readonly #room: Room
  readonly #queues = new Map<string, QueueState>()
  /** The conditions and writes that the steps bring along in their `txn`. */
  readonly #compare: Compare[] = []
  readonly #then: Operation[] = []
  /** The key of the first job that was added by a step that ends no delivery. */
  #newJobKey: string | undefined
  #isEmpty = true
  #hasDroppedQueue = false

  constructor(view: KeyView, readTime: ReadTime, limits: CommitLimits, maxSteps: number, last?: LastCommit) {
    this.#last = last
    this.#view = view
    this.#map = mapOf(view)
    this.#readTime = readTime
    this.#maxSteps = maxSteps
    this.#maxOperations = limits.txnOperationsMax
    this.#size = {
      writes: Math.min(maxUsual.writes, limits.txnOperationsMax - maxJobWrites - marginWrites),
      // A character takes up to three bytes, and the rest is left for overhead.
      chars: Math.min(maxUsual.chars, limits.txnBytesMax / 4),
    }
    this.#room = { ...this.#size }
  }

  /** Runs as much of a call as fits, and records that in `progress`. Returns true if the whole call has run. */
  take(steps: readonly CheckedStep[], progress: Progress): boolean {
    for (const step of steps.slice(progress.steps.length)) {
      if (this.stepCount >= this.#maxSteps || !this.#mayJoin(step)) return false
      this.stepCount += 1
      const { error } = step
      const reply =
        error === undefined ? this.#runStep(step, progress) : ({ refused: 'error', error } as const)
      if (reply === undefined) return false
      progress.steps.push(reply)
    }
    return true
  }

  /** The prefix of a queue whose last commit has deferred some writes. They must commit first, so this plan is void. */
  get unfinished(): string | undefined {
    return [...this.#queues.values()].find(({ head }) => head.deferred !== undefined)?.draft.prefix
  }

  /** Ends the plan, and returns its transaction. */
  effects(): Effects {
    const compare = this.#compare
    const then: Operation[] = []
    for (const queue of this.#queues.values()) {
      const head = `${queue.draft.prefix}head`
      compare.push(writtenAt(head, this.#view.get(head)?.modRevision ?? 0))
      if (queue.endedFence !== undefined) compare.push(isPresent(queue.endedFence))
      appendWrites(queue, then)
    }
    // A full store classifies a transaction by its first write (`store-reserve.ts`). So a new job, or a head, leads.
    const first = then.findIndex(({ key }) =>
      this.#newJobKey ? key === this.#newJobKey : key.endsWith('/head'),
    )
    if (first > 0) then.unshift(...then.splice(first, 1))
    const mayOverlap = this.#then.some((each) => 'end' in each || each.key.startsWith('/althing/queue'))
    const effects = { compare, then: then.concat(this.#then), mayOverlap }
    const surplus = effects.then.length - this.#maxOperations
    // Only the end of a job may exceed the store's limit, by deferring some writes to a second transaction.
    const [queue] = this.#queues.values()
    if (surplus <= 0 || queue?.endedFence === undefined) return effects
    return deferring(effects, surplus, queue, this.#view)
  }

  /** Gives the claimed jobs the commit's revision as their fencing token. Returns the records for the next plan. */
  committed(revision: number): LastCommit {
    for (const { fences } of this.#queues.values()) for (const fence of fences) fence.token = revision
    const queues: LastCommit['queues'] = new Map()
    for (const [name, { carried }] of this.#queues) queues.set(name, carried)
    return { revision, queues }
  }

  #queue(name: string): QueueState {
    const known = this.#queues.get(name)
    if (known !== undefined) return known
    const queue = new QueueState(this.#map, name, this.#readTime, this.#room, this.#takeCarried(name))
    this.#queues.set(name, queue)
    return queue
  }

  /** Only one plan may get the last commit's records, since it changes them and may never commit. */
  #takeCarried(name: string): Carried | undefined {
    const carried = this.#last?.queues.get(name)
    this.#last?.queues.delete(name)
    const isCurrent = carried && this.#view.get(`${prefixOf(name)}head`)?.modRevision === this.#last?.revision
    return isCurrent ? carried : undefined
  }

  #fits(writes: number, chars: number): boolean {
    return this.#isEmpty || (!this.#hasDroppedQueue && writes < this.#room.writes && chars < this.#room.chars)
  }

  // Whether the step fits, and names no key that the plan writes. The store checks conditions before a transaction,
  // and lets it write each key only once.
  #mayJoin({ txn, unlessKeysIn, orKeysIn }: JobStep): boolean {
    if (!this.#fits(Math.max(txn?.then.length ?? 0, txn?.compare.length ?? 0), 0)) return false
    if (unlessKeysIn !== undefined && this.#writesIn(unlessKeysIn)) return false
    if (orKeysIn !== undefined && this.#writesIn(orKeysIn)) return false
    return txn === undefined || ![...txn.compare, ...txn.then].some((range) => this.#writesIn(range))
  }

  #writesIn(range: KeyRange): boolean {
    const { key } = range
    for (const { draft } of this.#queues.values())
      if (key.startsWith(draft.prefix) && draft.writes.has(key.slice(draft.prefix.length))) return true
    return this.#then.some((other) => covers(other, key) || covers(range, other.key))
  }

  #hasKeys(range: KeyRange | undefined): boolean {
    return range !== undefined && this.#view.scan(range.key, rangeEnd(range), 1).length > 0
  }

  /** Returns the step's reply, or `undefined` if it continues in the next transaction. */
  #runStep(step: JobStep, progress: Progress): JobStepReply | undefined {
    const { commands, txn, unlessKeysIn, orKeysIn } = step
    const isBegun = progress.commands.length + progress.jobs.length > 0
    if (!isBegun && (this.#hasKeys(unlessKeysIn) || this.#hasKeys(orKeysIn))) return { refused: 'keys' }
    const isAtomic = step.isAtomic === true || txn !== undefined
    const atomicIds = isAtomic ? new Map<string, Set<string>>() : undefined
    // All checks run, so that a remote view learns all the keys to fetch at once.
    const conditionResults = txn?.compare.map((compare) => evaluateCompares(this.#view, [compare]))
    if (
      atomicIds !== undefined &&
      commands.flatMap((command) => this.#check(command, atomicIds)).includes(false)
    )
      return { refused: 'job' }
    if (conditionResults?.includes(false) === true) return { refused: 'compare' }
    if (txn !== undefined) this.#include(txn)
    const newJobKey = this.#newJobKey
    for (const command of commands.slice(progress.commands.length)) {
      const reply =
        command.type === 'claim' && claimedChars(progress) > maxUsual.chars
          ? claimLater
          : this.#runCommand(command, progress.jobs, atomicIds?.get(command.queue))
      if (reply === undefined) return undefined
      progress.commands.push(reply)
      this.#isEmpty = false
    }
    // Jobs that are added with the end of another do not count as new work.
    if (isAtomic && commands.some(endsDelivery)) this.#newJobKey = newJobKey
    return { replies: progress.commands.splice(0) }
  }

  #include({ compare, then }: Effects): void {
    this.#compare.push(...compare)
    this.#then.push(...then)
    this.#room.writes -= Math.max(compare.length, then.length)
    for (const each of then) this.#room.chars -= each.key.length + (each.op === 'put' ? each.value.length : 0)
    this.#isEmpty = false
  }

  /** Checks the precondition of each job in an atomic step, which may name it only once. Fills `atomicIds`. */
  #check(command: JobCommand, atomicIds: Map<string, Set<string>>): boolean[] {
    const queue = this.#queue(command.queue)
    const ids = atomicIds.get(command.queue) ?? new Set()
    atomicIds.set(command.queue, ids)
    const isFirst = (id: string): boolean => !ids.has(id) && Boolean(ids.add(id))
    if (command.type === 'change')
      return command.changes.map((each) => isFirst(each.id) && expectedJob(queue, each) !== undefined)
    if (command.type !== 'add') return []
    return command.jobs.map(
      (job) => job.id === undefined || (isFirst(job.id) && mayAdd(queue, job, queue.unclaimed(job.id))),
    )
  }

  /** Returns `undefined` if the command continues in the next commit. `atomicIds` is set in an atomic step only. */
  #runCommand(
    command: JobCommand,
    done: Progress['jobs'],
    atomicIds: Set<string> | undefined,
  ): JobReply | undefined {
    const isAtomic = atomicIds !== undefined
    if (!isAtomic && !this.#mayBegin(command)) return undefined
    const queue = this.#queue(command.queue)
    const { type } = command
    queue.isDropped = false
    switch (type) {
      case 'add':
        if (!this.#applyWhileFits(command.jobs, done, isAtomic, (job) => this.#add(queue, job, atomicIds)))
          return undefined
        return { type, ids: done.splice(0) as (string | undefined)[] }
      case 'change':
        if (!this.#applyWhileFits(command.changes, done, isAtomic, (given) => change(queue, given)))
          return undefined
        return { type, versions: done.splice(0) as (number | undefined)[] }
      case 'claim':
        return claim(queue, command)
      case 'trim':
        return trim(queue, command, done) || isAtomic ? { type, ids: done.splice(0) as string[] } : undefined
      case 'configure':
        configure(queue, command)
        return { type }
      case 'emit':
        queue.emit({ id: '', attempts: 0, text: command.event })
        return { type }
      case 'drop':
        drop(queue)
        this.#hasDroppedQueue = true
        return { type }
    }
  }

  #add(queue: QueueState, job: JobToAdd, atomicIds: Set<string> | undefined): string | undefined {
    const id = add(queue, job, atomicIds)
    if (id !== undefined) this.#newJobKey ??= `${queue.draft.prefix}job/${id}`
    return id
  }

  #mayBegin(command: JobCommand): boolean {
    // The events before a drop must reach the store's history.
    if (command.type === 'drop') return this.#isEmpty
    if (command.type !== 'claim') return this.#fits(0, command.type === 'emit' ? command.event.length : 0)
    // A job that this plan has requeued needs a later revision for its next fencing token.
    if (this.#queues.get(command.queue)?.hasSpentToken === true) return false
    // A claim waits for the next transaction unless this one has room for its jobs, or is mostly empty.
    return this.#fits(Math.min(this.#size.writes * 0.75, maxJobWrites + command.most), this.#size.chars / 4)
  }

  #applyWhileFits<Item extends { readonly body?: string; readonly note?: string; readonly event?: string }>(
    items: readonly Item[],
    done: Progress['jobs'],
    isAtomic: boolean,
    apply: (item: Item) => string | number | undefined,
  ): boolean {
    while (done.length < items.length) {
      const item = items[done.length] as Item
      const chars = (item.body?.length ?? 0) + (item.note?.length ?? 0) + (item.event?.length ?? 0)
      if (!isAtomic && !this.#fits(0, chars)) return false
      const result = apply(item)
      done.push(result)
      // A skipped job takes room too, which bounds the reads.
      if (result === undefined) this.#room.writes -= 1
      this.#isEmpty = false
    }
    return true
  }
}

function claimedChars({ steps, commands }: Progress): number {
  let chars = 0
  for (const replies of [commands, ...steps.map((step) => (step.refused === undefined ? step.replies : []))])
    for (const reply of replies)
      if (reply.type === 'claim') for (const { body, note } of reply.jobs) chars += body.length + note.length
  return chars
}

function covers(range: KeyRange, key: string): boolean {
  return range.end === undefined ? range.key === key : isInRange(key, range.key, range.end)
}

function endsDelivery(command: JobCommand): boolean {
  return command.type === 'change' && command.changes.some(({ ifDelivery }) => ifDelivery !== undefined)
}

function appendWrites(queue: QueueState, then: Operation[]): void {
  const { prefix, writes } = queue.draft
  if (queue.isDropped) {
    for (const kind of [...modelKinds, 'news/']) then.push({ op: 'delete', ...prefixRange(prefix + kind) })
    return
  }
  queue.finish()
  for (const [name, text] of writes) {
    const key = prefix + name
    then.push(text === undefined ? { op: 'delete', key } : { op: 'put', key, value: Buffer.from(text) })
  }
}
