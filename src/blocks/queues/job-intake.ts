import { microtask } from '../../core/base/microtask.ts'
import { detached } from '../../core/base/async-context.ts'
import { Batcher } from '../../core/base/batcher.ts'
import { flattened } from '../../core/base/flattened.ts'
import { deleteKey, isAbsent } from '../../core/block/key-operations.ts'
import { isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { JobStep } from '../../core/contracts/job-store.ts'
import type { SqlTransaction } from '../../core/contracts/sql-jobs.ts'
import type { CallOptions, WriteOptions } from '../../core/contracts/store.ts'
import { abortedError } from '../../core/contracts/waiting.ts'
import { inChunks } from '../../core/messages/in-chunks.ts'
import { replacing } from './dead-letter-copy.ts'
import { emptyInbox, inboxWrites, queueLength, maxStepBytes, type Writes } from './inbox.ts'
import type { Addition } from './job-addition.ts'
import { hasEnded } from './job-end.ts'
import { ownedJob } from './job-endings.ts'
import type { QueueLink } from './queue-link.ts'
import { addRestricted, restrictedWrites } from './restricted-producer.ts'

interface Adding {
  readonly addition: Addition
  resolve(isNew: boolean): void
  reject(error: unknown): void
}

const maxStepJobs = 1_000
const intakes = new WeakMap<QueueLink, JobIntake>()
const bytesOf = ({ job }: Addition): number => job.body.length
const hasOwnId = ({ job }: Addition): boolean => job.uniqueForMs !== undefined

/** Adds one process's jobs to a queue in the order of the calls, and behind all that the inbox has. */
export class JobIntake {
  readonly #link: QueueLink
  readonly #batcher: Batcher<Adding>
  /** Set once this process's role has turned out to allow writes only under `jobs/`. */
  #isRestricted = false
  #roleCheck: Promise<void> | undefined

  static of(link: QueueLink): JobIntake {
    const intake = intakes.get(link) ?? new JobIntake(link)
    intakes.set(link, intake)
    return intake
  }

  private constructor(link: QueueLink) {
    this.#link = link
    this.#batcher = new Batcher({
      lanes: 1,
      bytesMax: maxStepBytes,
      bytesOf: ({ addition }) => bytesOf(addition),
      maxCount: (waiting) => this.#stepLength(waiting, false),
      defer: (start) => detached(() => microtask(start)),
      run: (batch) =>
        this.#store(batch, {}).catch((error: unknown) => {
          for (const adding of batch) adding.reject(error)
        }),
    })
  }

  /** False: its id is taken. */
  add(addition: Addition): Promise<boolean> {
    const added = new Promise<boolean>((resolve, reject) => this.#batcher.add({ addition, resolve, reject }))
    this.#link.lastAdd = added
    return added
  }

  async addMany(additions: readonly Addition[], options: WriteOptions): Promise<boolean[]> {
    const isShared = (options.fence ?? options.signal ?? options.timeoutMs) === undefined
    const areNew: boolean[] = []
    for (const chunk of inChunks(additions, bytesOf, { maxCount: maxStepJobs, bytesMax: maxStepBytes })) {
      if (isShared) {
        areNew.push(...(await Promise.all(chunk.map((addition) => this.add(addition)))))
        continue
      }
      const from = areNew.length
      const left = chunk.map((addition, i) => ({
        addition,
        resolve: (isNew: boolean): void => {
          areNew[from + i] = isNew
        },
      }))
      while (left.length > 0)
        await this.#store(left.splice(0, this.#stepLength(left, options.fence !== undefined)), options)
    }
    return areNew
  }

  async addIn(
    transaction: SqlTransaction,
    additions: readonly Addition[],
    { fence, signal }: WriteOptions,
  ): Promise<readonly boolean[]> {
    if (fence !== undefined || additions.some(({ then }) => then.length > 0)) {
      const isOwned = additions.some(({ job }) => ownedJob(this.#link.keys, job) !== undefined)
      const field = fence !== undefined ? 'fence' : isOwned ? 'onEnd' : 'after'
      throw refusal('invalid-argument', `${field} cannot be used together with transaction`, { field })
    }
    if (signal?.aborted === true) throw abortedError(signal)
    const jobs = additions.map(({ job }) => ({ ...job, replacesEnded: true }))
    return await this.#link.jobs.sql.add(transaction, this.#link.queue, jobs)
  }

  /** For a transaction of the user's, which cannot be tried again in another form. So the role must be known first. */
  async writes(addition: Addition): Promise<Writes> {
    if (this.#link.store.hasRole === true) await (this.#roleCheck ??= detached(() => this.#checkRole()))
    return await (this.#isRestricted ? restrictedWrites : inboxWrites)(this.#link, addition)
  }

  /** Jobs that have not ended, as far as this process may see them. */
  async length(call: CallOptions): Promise<number> {
    const { store, keys } = this.#link
    return await queueLength(this.#link, call).catch(async (error: unknown) => {
      if (!isAlthingError(error, 'permission-denied')) throw error
      return (await store.range({ ...keys.range('jobs'), countOnly: true }, call)).count
    })
  }

  /** A transaction needs the permissions of both its branches, so one that takes the empty branch asks without writing. */
  async #checkRole(): Promise<void> {
    const { store, keys } = this.#link
    const mayWrite = (key: string): Promise<boolean> =>
      store.txn({ then: [], else: [deleteKey(key)] }).then(
        () => true,
        (error: unknown) => {
          // The user's transaction will report the trouble.
          if (!isAlthingError(error, 'permission-denied')) this.#roleCheck = undefined
          return false
        },
      )
    const [inbox, jobs] = await Promise.all([mayWrite(keys.of('inbox', '0')), mayWrite(keys.of('jobs', '0'))])
    this.#isRestricted ||= !inbox && jobs && this.#roleCheck !== undefined
  }

  /** How many of the first share a step. An id that is taken would refuse the whole of an atomic one. */
  #stepLength(waiting: readonly Pick<Adding, 'addition'>[], isFenced: boolean): number {
    const maxAtomic = this.#link.maxStepJobs
    let count = 0
    let isAtomic = isFenced
    let hasIds = false
    for (const { addition } of waiting) {
      isAtomic ||= addition.then.length > 0
      hasIds ||= hasOwnId(addition)
      if (count === maxStepJobs || (isAtomic && (hasIds || count >= maxAtomic))) break
      count += 1
    }
    return Math.max(1, count)
  }

  async #store(batch: readonly Omit<Adding, 'reject'>[], options: WriteOptions): Promise<void> {
    let denied: unknown
    try {
      if (!this.#isRestricted) return await this.#storeInQueue(batch, options)
    } catch (error) {
      if (!isAlthingError(error, 'permission-denied') || error.outcome === 'unknown') throw error
      denied = error
    }
    try {
      for (const adding of batch) {
        adding.resolve(await addRestricted(this.#link, adding.addition, options))
        this.#isRestricted = true
      }
    } catch (error) {
      throw isAlthingError(error, 'permission-denied') ? (denied ?? error) : error
    }
  }

  async #storeInQueue(batch: readonly Omit<Adding, 'reject'>[], options: WriteOptions): Promise<void> {
    const additions = batch.map(({ addition }) => addition)
    // A job that replaces an ended one needs a step of its own, and must keep its place among these.
    const isSingly = batch.length > 1 && (await this.#hasOneEnded(additions, options))
    if (isSingly) {
      for (const adding of batch) await this.#storeInQueue([adding], options)
      return
    }
    const ids = await this.#addTogether(additions, options)
    for (let i = 0; i < batch.length; i++) if (ids?.[i] !== undefined) batch[i]?.resolve(true)
    for (const adding of batch.filter((_, i) => ids?.[i] === undefined)) {
      const mayBeFree =
        ids === undefined || (batch.length === 1 && (await this.#hasOneEnded(additions, options)))
      adding.resolve(mayBeFree && (await this.#addAlone(adding.addition, options)))
    }
  }

  async #hasOneEnded(additions: readonly Addition[], { signal, timeoutMs }: WriteOptions): Promise<boolean> {
    const { jobs, queue } = this.#link
    const ids = additions.filter(hasOwnId).map(({ job }) => job.id)
    return (
      ids.length > 0 &&
      (await jobs.get(queue, ids, { signal, timeoutMs })).some((job) => job !== undefined && hasEnded(job))
    )
  }

  /** `undefined`: none was added, since the inbox is in use and may get one of these ids. */
  async #addTogether(
    additions: readonly Addition[],
    options: WriteOptions,
  ): Promise<readonly (string | undefined)[] | undefined> {
    const link = this.#link
    const then = flattened(additions, (each) => each.then)
    const step: JobStep = {
      commands: [{ queue: link.queue, type: 'add', jobs: additions.map(({ job }) => job) }],
      txn: then.length === 0 ? undefined : { compare: [], then },
      unlessKeysIn: link.keys.range('inbox'),
      orKeysIn: link.keys.range('jobs'),
    }
    let outcome = await link.run(step, options)
    if (outcome.refused === 'keys') {
      await emptyInbox(link, { signal: options.signal, timeoutMs: options.timeoutMs })
      if (additions.some(hasOwnId)) return undefined
      outcome = await link.run({ commands: step.commands, txn: step.txn }, options)
    }
    const reply = outcome.refused === undefined ? outcome.replies[0] : undefined
    return reply?.type === 'add' ? reply.ids : []
  }

  async #addAlone({ job, then }: Addition, options: WriteOptions): Promise<boolean> {
    const { keys, queue } = this.#link
    const { signal, timeoutMs } = options
    const step: JobStep = {
      commands: [{ queue, type: 'add', jobs: await replacing(this.#link, job, { signal, timeoutMs }) }],
      txn: {
        compare: [isAbsent(keys.of('inbox', job.id))],
        then: [...then, deleteKey(keys.of('reuse', job.id))],
      },
    }
    return (await this.#link.run(step, options)).refused === undefined
  }
}
