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

interface PendingAdd {
  readonly addition: Addition
  resolve(isNew: boolean): void
  reject(error: unknown): void
}

const maxStepJobs = 1_000
const bytesOf = ({ job }: Addition): number => job.body.length
const hasCustomId = ({ job }: Addition): boolean => job.uniqueForMs !== undefined

// Adds one process's jobs to a queue, in the order of the calls. Jobs that wait together share one step: a group of
// commands that the job store applies together. A job can reach the queue in three ways:
//
// - directly, as a rule. The jobs in the inbox are older, so they are moved in first;
// - through the inbox, a range of store keys, if a user's store transaction adds it (`inbox.ts`);
// - through the keys under `jobs/`, if the process's role may write only those (`restricted-producer.ts`).
export class JobIntake {
  readonly #link: QueueLink
  readonly #batcher: Batcher<PendingAdd>
  /** Set once this process's role has turned out to allow writes only under `jobs/`. */
  #isRestricted = false
  #roleCheck: Promise<void> | undefined

  constructor(link: QueueLink) {
    this.#link = link
    this.#batcher = new Batcher({
      lanes: 1,
      bytesMax: maxStepBytes,
      bytesOf: ({ addition }) => bytesOf(addition),
      maxCount: (waiting) => this.#stepLength(waiting, false),
      defer: (start) => detached(() => microtask(start)),
      run: (batch) =>
        this.#store(batch, {}).catch((error: unknown) => {
          for (const pending of batch) pending.reject(error)
        }),
    })
  }

  /** Resolves with false if the job's id is taken. */
  add(addition: Addition): Promise<boolean> {
    const added = new Promise<boolean>((resolve, reject) => this.#batcher.add({ addition, resolve, reject }))
    this.#link.lastAdd = added
    return added
  }

  /** Returns for each job whether it is new. A call with a fence, signal or timeout gets steps of its own. */
  async addMany(additions: readonly Addition[], options: WriteOptions): Promise<boolean[]> {
    const canShareBatches = (options.fence ?? options.signal ?? options.timeoutMs) === undefined
    const areNew: boolean[] = []
    for (const chunk of inChunks(additions, bytesOf, { maxCount: maxStepJobs, bytesMax: maxStepBytes })) {
      if (canShareBatches) {
        areNew.push(...(await Promise.all(chunk.map((addition) => this.add(addition)))))
        continue
      }
      const offset = areNew.length
      const remaining = chunk.map((addition, i) => ({
        addition,
        resolve: (isNew: boolean): void => {
          areNew[offset + i] = isNew
        },
      }))
      while (remaining.length > 0)
        await this.#store(
          remaining.splice(0, this.#stepLength(remaining, options.fence !== undefined)),
          options,
        )
    }
    return areNew
  }

  /** Adds jobs inside the user's SQL transaction. */
  async addIn(
    transaction: SqlTransaction,
    additions: readonly Addition[],
    { fence, signal }: WriteOptions,
  ): Promise<readonly boolean[]> {
    if (fence !== undefined || additions.some(({ then }) => then.length > 0)) {
      const hasHook = additions.some(({ job }) => ownedJob(this.#link.keys, job) !== undefined)
      const jobOption = hasHook ? 'onEnd' : 'after'
      const field = fence === undefined ? jobOption : 'fence'
      throw refusal('invalid-argument', `${field} cannot be used together with transaction`, { field })
    }
    if (signal?.aborted === true) throw abortedError(signal)
    const jobs = additions.map(({ job }) => ({ ...job, replacesEnded: true }))
    return await this.#link.jobs.sql.add(transaction, this.#link.queue, jobs)
  }

  /** Returns the writes for a user's store transaction. That cannot be retried another way, so the role is checked. */
  async writes(addition: Addition): Promise<Writes> {
    if (this.#link.store.hasRole === true) await (this.#roleCheck ??= detached(() => this.#checkRole()))
    return await (this.#isRestricted ? restrictedWrites : inboxWrites)(this.#link, addition)
  }

  /** Counts the unfinished jobs, as far as this process's role may see them. */
  async length(call: CallOptions): Promise<number> {
    const { store, keys } = this.#link
    return await queueLength(this.#link, call).catch(async (error: unknown) => {
      if (!isAlthingError(error, 'permission-denied')) throw error
      return (await store.range({ ...keys.range('jobs'), countOnly: true }, call)).count
    })
  }

  /** Probes the role without writing: a transaction needs the permissions of its unused branch too. */
  async #checkRole(): Promise<void> {
    const { store, keys } = this.#link
    const mayWrite = (key: string): Promise<boolean> =>
      store.txn({ then: [], else: [deleteKey(key)] }).then(
        () => true,
        (error: unknown) => {
          // Check again next time. The user's transaction will report this error.
          if (!isAlthingError(error, 'permission-denied')) this.#roleCheck = undefined
          return false
        },
      )
    const [mayWriteInbox, mayWriteJobs] = await Promise.all(
      [keys.of('inbox', '0'), keys.of('jobs', '0')].map(mayWrite),
    )
    const isConclusive = this.#roleCheck !== undefined
    this.#isRestricted ||= isConclusive && !mayWriteInbox && mayWriteJobs === true
  }

  // Returns how many of the first jobs can share a step. A step with a fence or with store writes (`then`) is atomic.
  // There one taken id would reject all jobs, so a job with a custom id goes alone.
  #stepLength(waiting: readonly Pick<PendingAdd, 'addition'>[], isFenced: boolean): number {
    const maxAtomic = this.#link.maxStepJobs
    let count = 0
    let isAtomic = isFenced
    let hasCustomIds = false
    for (const { addition } of waiting) {
      isAtomic ||= addition.then.length > 0
      hasCustomIds ||= hasCustomId(addition)
      const exceedsAtomicStep = isAtomic && (hasCustomIds || count >= maxAtomic)
      if (count === maxStepJobs || exceedsAtomicStep) break
      count += 1
    }
    return Math.max(1, count)
  }

  /** Adds the jobs directly, or under `jobs/` if the role does not allow that. */
  async #store(batch: readonly Omit<PendingAdd, 'reject'>[], options: WriteOptions): Promise<void> {
    let permissionError: unknown
    try {
      if (!this.#isRestricted) return await this.#storeInQueue(batch, options)
    } catch (error) {
      if (!isAlthingError(error, 'permission-denied') || error.outcome === 'unknown') throw error
      permissionError = error
    }
    try {
      for (const pending of batch) {
        pending.resolve(await addRestricted(this.#link, pending.addition, options))
        this.#isRestricted = true
      }
    } catch (error) {
      throw isAlthingError(error, 'permission-denied') ? (permissionError ?? error) : error
    }
  }

  async #storeInQueue(batch: readonly Omit<PendingAdd, 'reject'>[], options: WriteOptions): Promise<void> {
    const additions = batch.map(({ addition }) => addition)
    // A job that replaces a finished one needs a step of its own. To keep the order, all jobs then go one by one.
    if (batch.length > 1 && (await this.#reusesFinishedId(additions, options))) {
      for (const pending of batch) await this.#storeInQueue([pending], options)
      return
    }
    const ids = await this.#addTogether(additions, options)
    for (let i = 0; i < batch.length; i++) if (ids?.[i] !== undefined) batch[i]?.resolve(true)
    // The other jobs are duplicates, unless the inbox was in the way or their id belongs to a finished job.
    for (const pending of batch.filter((_, i) => ids?.[i] === undefined)) {
      const mayIdBeFree =
        ids === undefined || (batch.length === 1 && (await this.#reusesFinishedId(additions, options)))
      pending.resolve(mayIdBeFree && (await this.#addAlone(pending.addition, options)))
    }
  }

  async #reusesFinishedId(
    additions: readonly Addition[],
    { signal, timeoutMs }: WriteOptions,
  ): Promise<boolean> {
    const { jobs, queue } = this.#link
    const ids = additions.filter(hasCustomId).map(({ job }) => job.id)
    if (ids.length === 0) return false
    return (await jobs.get(queue, ids, { signal, timeoutMs })).some(
      (job) => job !== undefined && hasEnded(job),
    )
  }

  /** Returns the id of each added job, or adds none and returns `undefined` if the inbox may get one of the ids. */
  async #addTogether(
    additions: readonly Addition[],
    options: WriteOptions,
  ): Promise<readonly (string | undefined)[] | undefined> {
    const link = this.#link
    const writes = flattened(additions, (addition) => addition.then)
    const step: JobStep = {
      commands: [{ queue: link.queue, type: 'add', jobs: additions.map(({ job }) => job) }],
      txn: writes.length === 0 ? undefined : { compare: [], then: writes },
      unlessKeysIn: link.keys.range('inbox'),
      orKeysIn: link.keys.range('jobs'),
    }
    let outcome = await link.run(step, options)
    if (outcome.refused === 'keys') {
      // Older jobs wait in the inbox or under `jobs/`, and must enter the queue first.
      await emptyInbox(link, { signal: options.signal, timeoutMs: options.timeoutMs })
      if (additions.some(hasCustomId)) return undefined
      outcome = await link.run({ commands: step.commands, txn: step.txn }, options)
    }
    const reply = outcome.refused === undefined ? outcome.replies[0] : undefined
    return reply?.type === 'add' ? reply.ids : []
  }

  /** Adds one job in an atomic step, in which it may replace a finished job with the same id. */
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
